package agent

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

const (
	// maxViewAge is the maximum age of the view when an instance is created. The replica of a node that was disconnected
	// catches up record by record, and still has instances that were replaced in the meantime.
	maxViewAge = time.Second
	// currentTimeout limits one wait for a current view.
	currentTimeout = 10 * time.Second
)

// checkDesired returns errNotWanted unless the instance should run on this node. It uses a current view.
func (w *worker) checkDesired(ctx context.Context) error {
	if err := w.agent.awaitCurrentView(ctx); err != nil {
		return err
	}
	if w.agent.halted.Load() && !w.target.shared {
		return errNotWanted
	}
	inst, ok := state.Instances.Get(w.agent.view(), w.id)
	if !ok || inst.Node != w.agent.cfg.Node || inst.Desired != core.DesiredRun || inst.Waits {
		return errNotWanted
	}
	return nil
}

var errNotWanted = sdk.Conflict("the instance is not wanted here any more")

// awaitCurrentView waits until the view is current. It returns immediately if the view was current less than maxViewAge
// ago.
func (a *Agent) awaitCurrentView(ctx context.Context) error {
	a.currentSync.Lock() // concurrent callers share one request
	defer a.currentSync.Unlock()
	began := time.Now()
	if began.Sub(a.currentAt) < maxViewAge {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, currentTimeout)
	defer cancel()
	if err := a.cfg.Current(ctx); err != nil {
		return &notCurrentError{err}
	}
	a.currentAt = began
	return nil
}

// notCurrentError means that the view could not be updated, for example because there is no leader. The instance has
// not failed.
type notCurrentError struct{ cause error }

func (e *notCurrentError) Error() string {
	return "the desired state cannot be confirmed: " + e.cause.Error()
}
func (e *notCurrentError) Unwrap() error { return e.cause }
