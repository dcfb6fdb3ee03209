package loop

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Runner runs loops whenever its node is the leader. All fields are required.
type Runner struct {
	State *state.State
	// Lead calls fn whenever this node is the leader, with a context that ends with the leadership.
	Lead func(ctx context.Context, fn func(context.Context) error) error
	// CatchUp returns when the view of State has everything that was committed before the call.
	CatchUp func(context.Context) error
	// Strict is for tests: a write that a loop has not declared is refused, and ends Run. Otherwise it is logged as an
	// error and committed, because a mistake in a declaration must not stop a rollout or a failover.
	Strict  bool
	Metrics *Metrics
	Now     func() time.Time
	Logger  hclog.Logger
}

// Run runs loops until ctx ends or the node cannot lead any more. It returns the cause when all rounds and jobs have
// ended.
func (r *Runner) Run(ctx context.Context, loops []Loop) error {
	if err := Check(loops); err != nil {
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var group sync.WaitGroup
	for i := range loops {
		l := &loops[i]
		counters := r.Metrics.of(l.Name)
		writer := r.writer(l, counters, stop)
		group.Go(func() {
			err := r.Lead(ctx, func(ctx context.Context) error { return r.lead(ctx, l, writer, counters) })
			stop(fmt.Errorf("%s: %w", l.Name, err))
		})
	}
	group.Wait()
	return context.Cause(ctx)
}

// writer returns the limits for the transactions of a loop.
func (r *Runner) writer(l *Loop, counters *counters, stop context.CancelCauseFunc) *state.Writer {
	var logged sync.Map // by kind
	undeclared := func(kind core.Kind, verb core.Verb) error {
		counters.undeclared.Add(1)
		err := fmt.Errorf("loop %q writes the kind %q in %s, but does not declare it in Writes", l.Name, kind, verb)
		if _, again := logged.LoadOrStore(kind, true); !again {
			r.Logger.Named(l.Name).Error("undeclared write; please report this bug", "error", err)
		}
		if !r.Strict {
			return nil
		}
		stop(err)
		return err
	}
	return &state.Writer{Kinds: l.Writes, DuringRecovery: l.DuringRecovery, Undeclared: undeclared}
}

// lead runs a loop until the leadership ends. A restore ends the loop's term, and the approval begins the next one.
func (r *Runner) lead(ctx context.Context, l *Loop, writer *state.Writer, counters *counters) error {
	if err := r.CatchUp(ctx); err != nil {
		return err
	}
	if err := r.State.Ready(ctx); err != nil {
		return err
	}
	ctx = state.WithWriter(ctx, writer) // only now: what CatchUp writes is not the loop's
	if l.DuringRecovery {
		r.runTerm(ctx, l, counters)
		return ctx.Err()
	}
	return r.State.RunUnfrozen(ctx, func(term context.Context, _ func() *state.View) error {
		// An isolation begins only with a restore, which ends the term.
		if !l.ActsOutside || r.awaitOutside(term) {
			r.runTerm(term, l, counters)
		}
		return term.Err()
	})
}

// awaitOutside waits until the cluster is not isolated. It returns false if ctx ends before.
func (r *Runner) awaitOutside(ctx context.Context) bool {
	watch := r.State.Watch(core.KindIsolation)
	defer watch.Stop()
	for state.IsIsolated(r.State.View()) {
		select {
		case <-watch.Changed():
			watch.Take()
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// runTerm runs rounds until ctx ends, and waits for the jobs that they have started.
func (r *Runner) runTerm(ctx context.Context, l *Loop, counters *counters) {
	t := &Term{
		State: r.State, Now: r.Now, Log: r.Logger.Named(l.Name),
		loop: l, counters: counters, woken: make(chan struct{}, 1), Jobs: newJobs(ctx),
	}
	defer t.Jobs.group.Wait()
	t.run(ctx)
}
