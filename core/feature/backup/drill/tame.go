package drill

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Meta is the author of all that a drill writes into the restored state.
var Meta = core.VerbBackupDrill.By("drill", "")

// Tame changes a restored state, before anything acts on it. Afterwards no service has instances, and only those of the
// plan have volumes. users has the argument of TameSpec, by service.
func (p Plan) Tame(ctx context.Context, s *state.State, drivers Drivers, users map[string]string) error {
	v := s.View()
	steps := slices.Concat(
		deleteAll(v, state.Instances), deleteAll(v, state.InstanceStatuses), deleteAll(v, state.RouteStatuses),
		deleteAll(v, state.TaskRuns), deleteAll(v, state.Scalings), deleteAll(v, state.Patchings),
		deleteAll(v, state.Policies), deleteAll(v, state.Blocked), deleteAll(v, state.Advisories),
		deleteAll(v, state.Schedules), deleteAll(v, state.Streams), deleteAll(v, state.VolumeReplicas),
		deleteAll(v, state.VolumeRestores), deleteAll(v, state.VolumeMoves), deleteAll(v, state.VolumeSnapshots),
		deleteAll(v, state.BackupJobs), p.deleteOtherVolumes(v),
		editAll(v, state.Environments, func(_ *state.Tx, e *core.Environment) { e.CopyOf, e.Until = "", time.Time{} }),
		editAll(v, state.Routes, func(_ *state.Tx, r *core.Route) {
			new(tamer).route(&r.Spec) // its service has the remarks
			r.Pools, r.Hold, r.Maintenance = nil, nil, false
		}),
		editAll(v, state.Services, func(tx *state.Tx, svc *core.Service) {
			p.tameService(tx, drivers, svc, users[svc.Name])
		}),
	)

	for len(steps) > 0 {
		done := 0
		_, err := s.Update(ctx, Meta, func(tx *state.Tx) error {
			for done = 0; done < len(steps) && tx.Size() < core.MaxTxnBytes/4; done++ {
				steps[done](tx)
			}
			return nil
		})
		if err != nil {
			return err
		}
		steps = steps[done:]
	}
	return nil
}

// step is a change that is small enough for one transaction.
type step func(*state.Tx)

func deleteAll[T any](r state.Reader, table state.Table[T]) (steps []step) {
	for id := range table.All(r) {
		steps = append(steps, func(tx *state.Tx) { table.Delete(tx, id) })
	}
	return steps
}

func editAll[T any](r state.Reader, table state.Table[T], edit func(*state.Tx, *T)) (steps []step) {
	for id := range table.All(r) {
		steps = append(steps, func(tx *state.Tx) {
			value, _ := table.Get(tx, id)
			edit(tx, &value)
			table.Put(tx, id, value)
		})
	}
	return steps
}

func (p Plan) deleteOtherVolumes(r state.Reader) (steps []step) {
	var needed []string
	for _, s := range p {
		needed = append(needed, s.Data...)
	}
	for id := range state.Volumes.All(r) {
		if !slices.Contains(needed, id) {
			steps = append(steps, func(tx *state.Tx) { state.Volumes.Delete(tx, id) })
		}
	}
	return steps
}

// stored makes the remarks about what Tame takes from a service, besides its spec.
func (t *tamer) stored(r state.Reader, svc *core.Service) {
	t.count(svc.Count, state.Scalings.Seq(r, svc.Name) != 0)
	t.remark(svc.Count == 0, "it was scaled to 0, so a restore does not start it")
	t.remark(svc.Maintenance, "it ran without its maintenance page")
	t.remark(svc.Revision != svc.Active, "it ran without its rollout to revision %d", svc.Revision)
	t.remark(state.Patchings.Seq(r, svc.Name) != 0, withoutPatches)
}

// tameService leaves a service with the revision that served, also if the backup was made during a rollout.
func (p Plan) tameService(tx *state.Tx, drivers Drivers, svc *core.Service, user string) {
	svc.Count, svc.Revision, svc.Previous, svc.KeepUntil = 0, svc.Active, 0, time.Time{}
	svc.Backoff, svc.Unplaced, svc.Unmet, svc.Maintenance = nil, nil, nil, false

	if r, exists := state.Rollouts.Get(tx, core.RolloutID(svc.Name, svc.Rollouts)); exists && !r.Phase.Over() {
		r.Phase, r.EndedAt = core.RolloutSuperseded, r.PhaseAt
		state.Rollouts.Put(tx, r.ID(), r)
	}

	id := core.RevisionID(svc.Name, svc.Active)
	if revision, exists := state.Revisions.Get(tx, id); exists {
		if s := p[svc.Name]; s != nil {
			revision.Spec = s.Spec
		}
		revision.Spec = p.TameSpec(drivers, revision.Spec, user)
		state.Revisions.Put(tx, id, revision)
	}
}
