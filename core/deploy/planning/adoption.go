package planning

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// An original has the valid data until a revision serves with its copy. From then on, the volume has.

// finishAdoptions records that the active revision has used the volumes that were adopting.
func finishAdoptions(tx *state.Tx, view *rollout.View, d *rollout.Decision, now time.Time) {
	svc := &view.Service
	if d.Service != nil {
		svc = d.Service
	}
	spec := view.Specs[svc.Active]
	if spec == nil {
		return
	}

	for _, v := range spec.Volumes {
		vol, _ := state.Volumes.Get(tx, v.ID(svc.Name))
		if v.Source != "" || !vol.IsAdopting() || !hasUsed(tx, view, svc.Active, &v, vol.Adopts.At) {
			continue
		}

		vol.Source, vol.Adopts = "", state.EndedAdoption(&vol)
		vol.Adopts.At = now
		state.Volumes.Put(tx, vol.ID(), vol)
	}
}

// hasUsed reports whether an instance or a task of a revision has worked with a volume since a time.
func hasUsed(r state.Reader, view *rollout.View, revision int, v *core.VolumeSpec, since time.Time) bool {
	for _, run := range state.TaskRuns.By(r, state.ByService, view.Service.Name) {
		hasVolume := (v.Shared || run.AllVolumes) && run.Revision == revision && !run.Created.Before(since)
		// What a person has changed counts, whatever the exit code of the command.
		wasUsedByHand := run.By != "" && slices.ContainsFunc(run.Attempts, hasRun)
		if hasVolume && (run.State == core.TaskSucceeded || wasUsedByHand) {
			return true
		}
	}

	return slices.ContainsFunc(view.Instances, func(inst rollout.Instance) bool {
		return inst.Revision == revision && inst.Status.Verified && inst.Desired == core.DesiredRun
	})
}

// hasRun reports whether the command of an attempt has started. Its volumes were complete by then.
func hasRun(a core.TaskAttempt) bool { return !a.Running.IsZero() }

// renewAdoptions makes a new rollout copy the originals again, because they may have been used since an earlier one
// failed. The node sets the earlier copy aside (I15).
func renewAdoptions(tx *state.Tx, view *rollout.View, begun *core.Rollout) {
	spec := view.Specs[begun.To]
	if spec == nil {
		return
	}

	for _, v := range spec.Volumes {
		vol, _ := state.Volumes.Get(tx, v.ID(begun.Service))
		if v.Source != "" || !vol.IsAdopting() || !vol.Adopts.Tried {
			continue
		}

		staysInUse := slices.ContainsFunc(state.DataUsers(tx, vol.Service, state.OnlyVolume(vol.Name)),
			func(u state.DataUser) bool {
				status, _ := state.InstanceStatuses.Get(tx, u.ID)
				revision, _ := state.Revisions.Get(tx, core.RevisionID(u.Service, u.Revision))
				used, _ := revision.Spec.Volume(vol.Name)
				hasCopy := used.Source == "" && u.Desired == core.DesiredRun && !status.Phase.Over()
				return hasCopy && (u.Service != begun.Service || u.Revision == begun.To)
			})
		if staysInUse {
			continue
		}

		renewed := *vol.Adopts
		renewed.Number++
		vol.Number, vol.Adopts = renewed.Number, &renewed
		state.Volumes.Put(tx, vol.ID(), vol)
	}
}
