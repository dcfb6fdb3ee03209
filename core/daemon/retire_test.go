package daemon_test

import (
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/soak"
)

const (
	// stopRounds is the number of rounds in which all nodes stop at the same time. The leader and the timing differ in
	// each one.
	stopRounds = 2
	// stopLimit is the maximum stop time of a node that cannot hand over: the timeouts for the handover, for running
	// requests and for Raft, and a large reserve for a busy machine.
	stopLimit = 2 * time.Minute
)

// When three nodes stop at the same time, none can hand over the leadership. This is not a failure, and none waits for
// the others longer than its own timeouts.
func TestAllStopAtOnce(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	all := found(t, 3, 0)
	for round := range stopRounds {
		if round > 0 {
			for _, m := range all {
				m.run()
			}
			for _, m := range all {
				m.ready()
				<-m.started
			}
		}
		began := time.Now()
		var group sync.WaitGroup
		closed, ended := make([]error, len(all)), make([]error, len(all))
		for i, m := range all {
			<-m.started
			group.Go(func() {
				closed[i] = m.daemon.Close()
				ended[i] = <-m.ended
				m.ended <- nil // for stop
			})
		}
		group.Wait()
		for i, m := range all {
			if closed[i] != nil || ended[i] != nil {
				t.Errorf("round %d, %s: Close gave %v, Wait %v", round, m.name, closed[i], ended[i])
			}
			m.stop()
		}
		if took := time.Since(began); took > stopLimit {
			t.Errorf("round %d took %s", round, took)
		}
	}
}
