package recovery

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/findings"
	"github.com/instarhq/instar/core/state/targets"
)

// canStop reports whether a finding is that of an unknown instance that this cluster may destroy.
func canStop(r state.Reader, f *core.Finding) bool {
	return findings.IsUnknownRunning(r, f) && !targets.IsPaused(r, f.Driver, f.Target)
}

// mustStopFirst reports whether an unknown instance prevents the start of its restored service, which must run once.
func mustStopFirst(r state.Reader, f *core.Finding) bool {
	svc, _ := state.Services.Get(r, f.Service)
	if !canStop(r, f) || core.IsTaskInstance(f.Service, f.Instance) || svc.Count == 0 || svc.Deleting {
		return false
	}
	active, _ := state.Revisions.Get(r, core.RevisionID(f.Service, svc.Active))
	desired, _ := state.Revisions.Get(r, core.RevisionID(f.Service, svc.Revision))
	return active.Spec.Single || desired.Spec.Single
}

// stopUnknown makes the agents destroy the unknown instances for which selects returns true.
func stopUnknown(tx *state.Tx, selects func(state.Reader, *core.Finding) bool) {
	for id, f := range state.Findings.All(tx) {
		if !f.Destroy && selects(tx, &f) {
			f.Destroy = true
			state.Findings.Put(tx, id, f)
		}
	}
}

// destroyUnknownLater handles DestroyUnknown after the approval. Instances that may still get traffic end when it has
// moved.
func destroyUnknownLater(ctx context.Context, s *state.State, meta core.Meta) (core.Receipt, error) {
	return s.Update(ctx, meta, func(tx *state.Tx) error {
		if err := state.CheckLevel(tx, "stopping unknown instances after the approval", core.LevelGuards); err != nil {
			return err
		}
		if id := awaitedTarget(tx); id != "" {
			return core.Errorf(core.CodeConflict, "target %s is paused since the restore, and the original cluster may "+
				"still use the unknown instances", id).WithHint("if the original is gone: %s", targets.ResumeCommand)
		}
		r, exists := state.Recoveries.Get(tx, core.RecoveryObject)
		if !exists || !r.Moved.IsZero() {
			stopUnknown(tx, canStop)
			return nil
		}
		stopUnknown(tx, mustStopFirst)
		if !r.DestroyUnknown {
			r.DestroyUnknown = true
			state.Recoveries.Put(tx, core.RecoveryObject, r)
		}
		return nil
	})
}
