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
			core.KindVolumeReplica, core.KindInstanceStatus,
		},
		Every: checkEvery,
		Retry: retry.Backoff{First: 200 * time.Millisecond, Most: checkEvery},
		Start: func(term *loop.Term) loop.Reconciler { return &controller{Term: term, began: term.Now()} },
	}}
}

type controller struct {
	*loop.Term
	began time.Time
	// fencingSince has, by the name of a failover, when this leader first saw its record, on the monotonic clock.
	fencingSince map[string]time.Time
}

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
		hasJob := state.HasVolumeJob(view, service) || state.HeldByRestore(view, service) != ""
		if move, _ := state.VolumeMoves.Get(view, service); move.IsResuming() || hasJob {
			names[service] = true
		}
	}
	for _, change := range due.Changes {
		if isAboutNode(change) {
			return all
		}
		if all[change.Service] {
			names[change.Service] = true
		}
	}
	return names
}

func isAboutNode(change state.Change) bool {
	return change.Kind == core.KindMember || change.Kind == core.KindNodeStatus || change.Kind == core.KindNode
}

// Round advances the snapshots, restores, moves and copies of services, each service in its own transaction.
func (c *controller) Round(ctx context.Context, due loop.Due) (time.Duration, error) {
	if err := c.listFound(ctx); err != nil {
		return 0, err
	}
	for name := range c.dueServices(due) {
		if err := c.update(ctx, name, (*step).run); err != nil {
			return 0, err
		}
	}
	fence, err := c.keepCopies(ctx, due)
	if err != nil {
		return 0, err
	}
	if err := c.interrupt(ctx); err != nil {
		return 0, err
	}
	next, err := c.moveFromDrained(ctx)
	return sooner(next, fence), err
}

// update runs one step for a service as a transaction.
func (c *controller) update(ctx context.Context, service string, do func(*step)) error {
	_, err := c.State.Update(ctx, core.VerbVolumeUpdate.By(loop.Principal, ""), func(tx *state.Tx) error {
		do(&step{tx: tx, service: service, now: c.Now().UTC().Round(0), leadsSince: c.began})
		return nil
	})
	return err
}

// sooner returns the shorter of two waits, of which 0 is none.
func sooner(a, b time.Duration) time.Duration {
	if a == 0 || b == 0 {
		return a + b
	}
	return min(a, b)
}
