package features_test

import (
	"testing"
	"testing/synctest"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/backup/checkpoint"
	"github.com/instarhq/instar/core/state"
)

// A return to a time at which a copy existed does not bring its services back as ordinary ones.
func TestReturnLeavesOutRemovedCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.openMarket(versions(1, 1, 1))
		_, err := w.ops.CopyEnvironment(w.ctx, ann(), "market", core.EnvironmentCopy{As: "review"})
		w.must(err)
		w.rest("review-web", 1, 1)
		point := core.Point{Seq: w.store.Seq()}
		_, err = w.ops.RemoveEnvironment(w.ctx, ann().WithVerb(core.VerbEnvironmentRemove), "review", true)
		w.must(err)
		w.apply(versions(1, 1, 2)...)
		w.rest("web", 2, 2)
		_, err = w.checkpoints.Return(w.ctx, ann().WithVerb(core.VerbCheckpointRestore), point, checkpoint.ReturnOptions{})
		w.must(err)
		w.rest("web", 1, 2)
		if svc, exists := state.Services.Get(w.state.View(), "review-web"); exists {
			t.Errorf("a service of the copy is back: %+v", svc)
		}
	})
}
