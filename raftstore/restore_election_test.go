package raftstore

import (
	"bytes"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// The leader of two voters loses its leadership after it has installed a snapshot. It has the longer log, so it wins
// the next election, and the restore takes effect.
func TestRestoreReportsItsEffectAfterAnElection(t *testing.T) {
	c := newNodes(t, 2, nil)
	c.write(c.leader(), "first")
	snapshot, _ := takeSnapshot(t, c.leader().Store)
	for {
		leader := c.leader()
		before, ended := leader.Origin(), make(chan struct{})
		var receipt core.Receipt
		var err error
		go func() {
			defer close(ended)
			receipt, err = leader.RestoreAnd(t.Context(), bytes.NewReader(snapshot), operator, func(Lister) ([]core.Op, error) {
				c.network.cut(name(0), name(1))
				c.network.cut(name(1), name(0))
				return nil, nil
			})
		}()
		waittest.Until(t, "the leadership is lost", func() bool {
			select {
			case <-ended:
				return true
			default:
				return !leader.IsLeader()
			}
		})
		c.network.heal()
		<-ended
		c.network.heal()
		if leader.Origin() == before {
			continue // it has lost the leadership before it installed the snapshot
		}
		if err != nil || receipt.Origin != leader.Origin() {
			t.Fatalf("the restore has led to %s, and reports %+v, %v", leader.Origin(), receipt, err)
		}
		if head := c.agree(); head.Origin != receipt.Origin {
			t.Errorf("the nodes agree on %s, want %s", head.Origin, receipt.Origin)
		}
		return
	}
}
