package agent_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
)

func TestADestroyThatHangsIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.deploy(revision(nil), "web-1")
		n.compute.mu.Lock()
		n.compute.onDestroy = func(string) error {
			<-time.After(5 * time.Minute)
			return nil
		}
		n.compute.mu.Unlock()
		n.desire("web-1", core.DesiredDestroy)

		for i, isReported := range []bool{false, true, false} {
			n.after(2 * time.Minute)
			if status := n.status("web-1"); (status.Undestroyed != "") != isReported {
				t.Errorf("after %d minutes, the status is %+v", 2*(i+1), status)
			}
		}
	})
}
