package agent_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// smallArchive is busy when it has the output of ten instances.
type smallArchive struct{ kept atomic.Int32 }

func (a *smallArchive) IsBusy(string) bool          { return a.kept.Load() >= 10 }
func (a *smallArchive) Keep(core.EndedOutput) error { a.kept.Add(1); return nil }
func (a *smallArchive) Prune() error                { return nil }

// slowLogs is a driver that needs some time to read output.
type slowLogs struct{ sdk.Compute }

func (s slowLogs) Logs(ctx context.Context, id string, opts sdk.LogOptions, line func(sdk.LogLine) error) error {
	<-time.After(10 * time.Millisecond)
	return s.Compute.Logs(ctx, id, opts, line)
}

func TestOutputOfFewInstancesIsReadWhenManyEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, archive := makeNode(t), &smallArchive{}
		n.bubble, n.quiet, n.archive, n.host.compute = true, true, archive, slowLogs{n.compute}
		n.start()
		ids := make([]string, 200)
		for i := range ids {
			ids[i] = fmt.Sprint("web-", i)
		}
		n.deploy(revision(nil), ids...)
		n.after(time.Minute)
		n.update(func(tx *state.Tx) {
			for _, id := range ids {
				inst := instance(id)
				inst.Desired = core.DesiredDestroy
				state.Instances.Put(tx, id, inst)
			}
		})
		n.after(time.Second)
		for _, id := range ids {
			n.wantPhase(id, core.InstanceGone)
		}
		if kept := archive.kept.Load(); kept < 10 || kept > 20 {
			t.Errorf("the output of %d instances was read, want 10 to 20", kept)
		}
	})
}
