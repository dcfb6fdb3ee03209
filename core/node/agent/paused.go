package agent

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/findings"
	"github.com/instarhq/instar/core/state/targets"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// observeShared reports the instances of the shared targets whose lease this node holds, while it must not change them:
// before the approval of a recovery, and while they are paused. It returns when ctx ends.
func (a *Agent) observeShared(ctx context.Context) {
	watch := a.cfg.State.Watch()
	defer watch.Stop()

	reported := map[string]time.Time{} // by lease
	for ctx.Err() == nil {
		watch.Take()
		view := a.cfg.State.View()
		if !a.notePaused(view) && !state.IsFrozen(view) {
			awaitLeaseChange(ctx, watch)
			continue
		}

		for id, lease := range state.Leases.By(view, state.ByNode, a.cfg.Node) {
			isObserved := lease.Kind == string(core.DriverCompute) && (lease.Paused || state.IsFrozen(view))
			isDue := time.Since(reported[id]) >= approvalPoll
			if isObserved && isDue && time.Now().Before(a.heldUntil(&lease)) {
				a.reportTarget(ctx, view, findings.Target{Node: a.cfg.Node, Driver: lease.Driver, Name: lease.Target})
				reported[id] = time.Now()
			}
		}
		_ = retry.Pause(ctx, leasePoll) // the loop checks ctx
	}
}

// notePaused records and reports whether a target of this node is paused.
func (a *Agent) notePaused(view *state.View) bool {
	paused := slices.ContainsFunc(a.cfg.Host.Targets(), func(t core.Target) bool {
		lease, _ := state.Leases.Get(view, t.ID())
		return lease.Paused
	})

	// Before the approval, a target may still lack its lease.
	if a.cfg.NotePaused != nil && (paused || !state.IsFrozen(view)) {
		if err := a.cfg.NotePaused(paused); err != nil {
			a.log.Warn("cannot record whether shared targets are paused", "error", err)
		}
	}
	return paused
}

func awaitLeaseChange(ctx context.Context, watch *state.Watch) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-watch.Changed():
		}
		if slices.ContainsFunc(watch.Take(), func(c state.Change) bool { return c.Kind == core.KindLease }) {
			return
		}
	}
}

// isOnlyObserved reports whether the findings of a compute target still wait for an operator.
func isOnlyObserved(r state.Reader, at findings.Target) bool {
	return state.IsFrozen(r) || targets.IsPaused(r, at.Driver, at.Name)
}
