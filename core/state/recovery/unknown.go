package recovery

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// StopUnknownCommand is the command that stops unknown instances, before or after the approval.
const StopUnknownCommand = "instar recovery approve -destroy-unknown"

// IsUnknownRunning reports whether a finding is that of a running instance that the state does not have, on a node of the cluster.
func IsUnknownRunning(r state.Reader, f *core.Finding) bool {
	if f.Class != core.ClassUnknown || f.Ended {
		return false
	}
	member, _ := state.Members.Get(r, f.Node)
	return member.State != core.MemberRemoved && state.Nodes.Seq(r, f.Node) != 0
}

// Unknown returns the findings of the running instances that the state does not have. They outlast the recovery.
func Unknown(r state.Reader) (found []core.Finding) {
	for _, f := range state.Findings.All(r) {
		if IsUnknownRunning(r, &f) {
			found = append(found, f)
		}
	}
	return found
}

// FindUnknownOf returns a running unknown instance of a service. Tasks do not count.
func FindUnknownOf(r state.Reader, service string) (core.Finding, bool) {
	for _, f := range state.Findings.By(r, state.ByService, service) {
		if IsUnknownRunning(r, &f) && !core.IsTaskInstance(service, f.Instance) {
			return f, true
		}
	}
	return core.Finding{}, false
}

// mustStopFirst reports whether an unknown instance prevents the start of its restored service, which must run once.
func mustStopFirst(r state.Reader, f *core.Finding) bool {
	svc, _ := state.Services.Get(r, f.Service)
	if !IsUnknownRunning(r, f) || core.IsTaskInstance(f.Service, f.Instance) || svc.Count == 0 || svc.Deleting {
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

// destroyUnknownLater handles DestroyUnknown after the approval. Instances that may still get traffic end when it has moved.
func destroyUnknownLater(ctx context.Context, s *state.State, meta core.Meta) (core.Receipt, error) {
	return s.Update(ctx, meta, func(tx *state.Tx) error {
		if err := state.CheckLevel(tx, "stopping unknown instances after the approval", core.LevelGuards); err != nil {
			return err
		}
		r, exists := state.Recoveries.Get(tx, core.RecoveryObject)
		if !exists || !r.Moved.IsZero() {
			stopUnknown(tx, IsUnknownRunning)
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

// PausedSources returns the names of the Git sources that a restore has paused.
func PausedSources(r state.Reader) (names []string) {
	for name, source := range state.Sources.All(r) {
		if source.Paused == core.PausedByRestore {
			names = append(names, name)
		}
	}
	return names
}
