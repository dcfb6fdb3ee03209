package loop

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/pulse"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// Term is the time in which a loop runs without interruption. It ends with the leadership, and with a restore unless
// the loop runs during a recovery.
type Term struct {
	State *state.State
	Now   func() time.Time
	Log   hclog.Logger // named after the loop
	Jobs  *Jobs

	loop     *Loop
	counters *counters
	woken    chan struct{}
	watch    *state.Watch // nil: the loop watches nothing
	filter   Filter       // nil: every change concerns the loop
}

// Wake asks for a round that checks everything. It is for events that are not in the state, such as the end of a job.
func (t *Term) Wake() {
	select {
	case t.woken <- struct{}{}:
	default:
	}
}

// Watch is State.Watch for a cache of the loop. It stops with the term, and causes no rounds.
func (t *Term) Watch(kinds ...core.Kind) *state.Watch {
	watch := t.State.Watch(kinds...)
	context.AfterFunc(t.Jobs.ctx, watch.Stop)
	return watch
}

// run runs rounds until ctx ends.
func (t *Term) run(ctx context.Context) {
	if len(t.loop.Watches) > 0 {
		t.watch = t.Watch(t.loop.Watches...) // before the loop reads anything, so that it misses no change
	}
	reconciler := t.loop.Start(t)
	t.filter, _ = reconciler.(Filter)
	backoff := t.loop.Retry
	var resync time.Time // when Every has passed; zero: never
	for due := (Due{All: true}); t.canAct(ctx); {
		began := time.Now()
		if due.All && t.loop.Every > 0 {
			resync = time.Now().Add(pulse.Within(t.loop.Every))
		}
		next, err := reconciler.Round(ctx, due)
		if ctx.Err() != nil {
			return
		}
		t.counters.count(began, err)
		pause, at := t.loop.Pause, resync
		if err != nil {
			next = backoff.Next()
			at = time.Now().Add(next)
			if t.loop.RetryOnChange {
				pause = max(pause, t.firstRetry())
			} else {
				pause = max(pause, next)
			}
			t.Log.Warn("a round has failed, retrying", "in", next, "error", err)
		} else {
			backoff.Reset()
			if next != 0 && (at.IsZero() || next < time.Until(at)) {
				at = time.Now().Add(next)
			}
		}
		due = t.wait(ctx, pause, at)
		due.All = due.All || err != nil
	}
}

// canAct reports whether a round may begin. The runner ends the term after a restore, but a round must not be faster.
func (t *Term) canAct(ctx context.Context) bool {
	for !t.loop.DuringRecovery && state.IsFrozen(t.State.View()) {
		if retry.Pause(ctx, t.firstRetry()) != nil {
			return false
		}
	}
	return ctx.Err() == nil
}

func (t *Term) firstRetry() time.Duration {
	unused := t.loop.Retry
	return unused.Next()
}

// wait returns when the next round is due: after pause at the earliest, and at the latest at a time, if that is not
// zero.
func (t *Term) wait(ctx context.Context, pause time.Duration, at time.Time) (due Due) {
	if pause > 0 && retry.Pause(ctx, pause) != nil {
		return due
	}
	var changed <-chan struct{}
	if t.watch != nil {
		changed = t.watch.Changed()
	}
	var alarm <-chan time.Time
	if !at.IsZero() {
		timer := time.NewTimer(time.Until(at))
		defer timer.Stop()
		alarm = timer.C
	}
	for !due.All && len(due.Changes) == 0 {
		select {
		case <-ctx.Done():
			return due
		case <-alarm:
			due.All = true
		case <-t.woken:
			due.All = true
		case <-changed:
			due.Changes = t.takeChanges()
		}
	}
	if t.loop.Delay > 0 && retry.Pause(ctx, t.loop.Delay) == nil {
		due.Changes = append(due.Changes, t.takeChanges()...)
	}
	due.All = due.All || !at.IsZero() && !time.Now().Before(at)
	return due
}

// takeChanges returns the new changes that concern the loop.
func (t *Term) takeChanges() []state.Change {
	if t.watch == nil {
		return nil
	}
	changes := t.watch.Take()
	if t.filter == nil {
		return changes
	}
	view := t.State.View()
	return slices.DeleteFunc(changes, func(change state.Change) bool { return !t.filter.Concerns(view, change) })
}
