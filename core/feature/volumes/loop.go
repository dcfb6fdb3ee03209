package volumes

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// checkEvery is how often all snapshots and restores are checked without a change.
const checkEvery = time.Minute

// Loops returns the loop over volumes.
func (*Feature) Loops() []loop.Loop {
	return []loop.Loop{{
		Name:    "volumes",
		Watches: state.Kinds(),
		Writes: []core.Kind{
			core.KindVolumeSnapshot, core.KindVolumeRestore, core.KindVolumeStatus, core.KindTaskRun,
			core.KindInstance, core.KindService, core.KindVolumeMove, core.KindVolume,
		},
		Every: checkEvery,
		Retry: retry.Backoff{First: 200 * time.Millisecond, Most: checkEvery},
		Start: func(term *loop.Term) loop.Reconciler { return &controller{term} },
	}}
}

type controller struct{ *loop.Term }

// servicesWithJobs returns the services that have a snapshot, a restore or a move of volumes.
func (c *controller) servicesWithJobs() map[string]bool {
	view, due := c.State.View(), map[string]bool{}
	for _, s := range state.VolumeSnapshots.All(view) {
		due[s.Service] = true
	}
	for service := range state.VolumeRestores.All(view) {
		due[service] = true
	}
	for service := range state.VolumeMoves.All(view) {
		due[service] = true
	}
	return due
}

// dueServices returns those of servicesWithJobs that a round must check.
func (c *controller) dueServices(due loop.Due) map[string]bool {
	view, all, names := c.State.View(), c.servicesWithJobs(), map[string]bool{}
	if due.All {
		return all
	}
	for service := range all {
		// a job may wait for any service or task of its group
		if move, _ := state.VolumeMoves.Get(view, service); move.IsResuming() || state.HasVolumeJob(view, service) {
			names[service] = true
		}
	}
	for _, change := range due.Changes {
		if change.Kind == core.KindMember || change.Kind == core.KindNodeStatus || change.Kind == core.KindNode {
			return all
		}
		if all[change.Service] {
			names[change.Service] = true
		}
	}
	return names
}

// Round advances the snapshots, restores and moves of services, each service in its own transaction.
func (c *controller) Round(ctx context.Context, due loop.Due) (time.Duration, error) {
	for name := range c.dueServices(due) {
		_, err := c.State.Update(ctx, core.VerbVolumeUpdate.By(loop.Principal, ""), func(tx *state.Tx) error {
			s := &step{tx: tx, service: name, now: c.Now().UTC().Round(0)}
			s.run()
			return nil
		})
		if err != nil {
			return 0, err
		}
	}
	if err := c.interrupt(ctx); err != nil {
		return 0, err
	}
	return c.moveFromDrained(ctx)
}
