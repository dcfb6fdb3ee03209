package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/instarhq/instar/core"
)

const (
	// waitEvery is how often the state of a change is read.
	waitEvery = 500 * time.Millisecond
	// outageLimit is how long the daemon may be unreachable during a wait. A rollout survives its restart.
	outageLimit = 5 * time.Minute
)

// poll calls isDone until it returns true, or an error that is not temporary.
func poll(ctx context.Context, isDone func() (bool, error)) error {
	for answered := time.Now(); ; {
		done, err := isDone()
		switch {
		case done:
			return nil
		case err == nil:
			answered = time.Now()
		case ctx.Err() == nil && (!core.Retryable(err) || time.Since(answered) > outageLimit):
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w; the change goes on in the cluster", context.Cause(ctx))
		case <-time.After(waitEvery):
		}
	}
}

// wait returns when the new revisions serve, or with the reason why one does not. It warns as `instar apply` does.
func (c *connection) wait(ctx context.Context, rollouts []string, diags *diag.Diagnostics) error {
	for _, id := range rollouts {
		var view core.RolloutView
		err := poll(ctx, func() (_ bool, err error) {
			view, err = c.api.Rollout(ctx, id)
			return err == nil && (view.Rollout.Phase.Good() || view.Rollout.Phase.Over()), err
		})
		if err != nil {
			return fmt.Errorf("rollout %s: %w", id, err)
		}
		if !view.Rollout.Phase.Good() {
			return rolloutError(id, &view.Rollout)
		}
		if r := &view.Rollout; r.Warning() != "" {
			diags.AddWarning(fmt.Sprintf("Revision %d of service %s serves, but is %s", r.To, r.Service, r.Result()),
				r.Warning())
		}
	}
	return nil
}

// waitUntilFree returns when a service is neither being deleted nor rolled back. The daemon refuses a declaration until
// then.
func (c *connection) waitUntilFree(ctx context.Context, service string) error {
	return poll(ctx, func() (bool, error) {
		view, err := c.api.Service(ctx, service, 0)
		if err != nil {
			return true, nil //nolint:nilerr // the service is new, or the apply reports the error
		}
		return !view.Service.Deleting && (view.Rollout == nil || view.Rollout.Rollout.Phase != core.RolloutRollingBack), nil
	})
}

func rolloutError(id string, r *core.Rollout) error {
	text := fmt.Sprintf("rollout %s is %s", id, r.Phase)
	if r.Failure != nil {
		text += ": " + r.Failure.Message
		for _, line := range r.Failure.Logs {
			text += "\n  " + line
		}
	}
	return errors.New(text)
}
