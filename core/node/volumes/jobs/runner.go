// Package jobs runs the work on data that the store requests of a node, and reports each result once. A job must be
// repeatable: after a crash it starts again.
package jobs

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// currentTimeout limits one wait for the store.
const currentTimeout = 10 * time.Second

var errObsolete = errors.New("the step is not requested any more")

// Report writes the result of a job; nil: there is none.
type Report func(*state.Tx)

// Work does a job. It must read its object from the view, in which the job is wanted: the view of the caller of Start
// may be older.
type Work func(context.Context, *state.View) Report

// Runner runs each job once at a time. All exported fields are required.
type Runner struct {
	State   *state.State
	View    func() *state.View
	Current func(context.Context) error // waits until View has everything that was committed
	Meta    core.Meta                   // of reports
	Go      func(func())                // starts a goroutine
	Ended   func()                      // is called after each job, so that the next one can start
	Logger  hclog.Logger

	mu      sync.Mutex
	running map[string]job
}

type job struct {
	isWanted func(state.Reader) bool
	cancel   context.CancelCauseFunc
}

// Start runs a job, unless one with its id runs. isWanted reports whether the store requests it and lacks its result.
func (r *Runner) Start(ctx context.Context, id string, isWanted func(state.Reader) bool, do Work) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, runs := r.running[id]; runs || !isWanted(r.View()) {
		return
	}

	work, cancel := context.WithCancelCause(ctx)
	if r.running == nil {
		r.running = map[string]job{}
	}
	r.running[id] = job{isWanted, cancel}

	r.Go(func() {
		r.run(work, id, isWanted, do)
		cancel(nil)
		r.mu.Lock()
		delete(r.running, id)
		r.mu.Unlock()
		if ctx.Err() == nil {
			r.Ended()
		}
	})
}

func (r *Runner) run(ctx context.Context, id string, isWanted func(state.Reader) bool, do Work) {
	// A job that was done before a restart must not run again, because an instance may use the data now.
	err := Persist(ctx, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, currentTimeout)
		defer cancel()
		err := r.Current(ctx)
		if err != nil {
			r.Logger.Warn("a job waits for the current state of the store", "job", id, "error", err)
		}
		return err
	})
	view := r.View()
	if err != nil || !isWanted(view) {
		return
	}

	report := do(ctx, view)
	_ = Persist(ctx, func(ctx context.Context) error { // only ctx ends it
		_, err := r.State.Update(ctx, r.Meta, func(tx *state.Tx) error {
			if report != nil && isWanted(tx) {
				report(tx)
			}
			return nil
		})
		return err
	})
}

// CancelObsolete cancels the jobs that are not wanted any more. It returns how many jobs have not ended yet.
func (r *Runner) CancelObsolete() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, j := range r.running {
		if !j.isWanted(r.View()) {
			j.cancel(errObsolete)
		}
	}
	return len(r.running)
}

// IsRunning reports whether a job has started and not ended.
func (r *Runner) IsRunning(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, runs := r.running[id]
	return runs
}

// Persist repeats a call until it succeeds or ctx ends.
func Persist(ctx context.Context, call func(context.Context) error) error {
	pause := retry.Backoff{First: 200 * time.Millisecond, Most: 10 * time.Second}
	for ctx.Err() == nil && call(ctx) != nil {
		_ = pause.Wait(ctx) // the error is that of ctx
	}
	return ctx.Err()
}
