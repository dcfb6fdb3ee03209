package verify

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/sdk"
)

// backendLimit is the default time limit of one call of a Backend's function.
const backendLimit = time.Minute

// Backend has functions that act on the driver's backend directly, without the driver. Each function gets the
// configuration of the check's driver. Every check has a cluster name of its own, so a function can select the
// instances of one check. All functions are optional; a check that needs a missing one is skipped. Commands creates
// them from shell commands.
//
// Before the first check, each function except Written and Change is tried once, so that a mistake in it is not
// reported as a fault of the driver.
type Backend struct {
	// Stop stops the backend, or makes it unreachable. Start starts it and returns when it answers again. Running
	// instances may continue or end. The backend runs when the verification begins and when it ends.
	Stop, Start func(context.Context, sdk.ConfigureRequest) error
	// Slow delays every answer of the backend; 0 removes the delay.
	Slow func(context.Context, sdk.ConfigureRequest, time.Duration) error
	// Holds lists the instances of the cluster at the backend, without the driver: one entry for each.
	Holds func(context.Context, sdk.ConfigureRequest) ([]string, error)
	// Written returns what a running instance has written to stdout, without the driver. With it, the environment and
	// files of instances can be checked even if the driver lacks the capability "logs".
	Written func(context.Context, sdk.ConfigureRequest, sdk.Instance) (string, error)
	// Change changes a running instance, so that it differs from its specification.
	Change func(ctx context.Context, req sdk.ConfigureRequest, id string) error
	// Foreign returns what the backend has that is not the driver's, such as a route that was added by hand before the
	// verification. The text is the same as long as nothing changes that.
	Foreign func(context.Context, sdk.ConfigureRequest) (string, error)
	// Limit is the time limit of each function; 0: a minute.
	Limit time.Duration
}

// outside calls the functions of the backend, and remembers what must be undone.
type outside struct {
	backend Backend
	foreign string // the result of Foreign before the driver has run

	mu   sync.Mutex
	down *sdk.ConfigureRequest // the target for which the backend is stopped; nil: the backend runs
	slow *sdk.ConfigureRequest // the target for which the backend is slow; nil: it is not
}

// act calls one of the backend's functions with the time limit.
func (o *outside) act(ctx context.Context, f func(context.Context) error) error {
	limit := o.backend.Limit
	if limit == 0 {
		limit = backendLimit
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return f(ctx)
}

// stop stops the backend.
func (o *outside) stop(ctx context.Context, req sdk.ConfigureRequest) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.down = &req // even if Stop fails, because it may have stopped a part
	return o.act(ctx, func(ctx context.Context) error { return o.backend.Stop(ctx, req) })
}

// start starts the backend, even if the caller's context has ended.
func (o *outside) start(ctx context.Context, req sdk.ConfigureRequest) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	err := o.act(context.WithoutCancel(ctx), func(ctx context.Context) error { return o.backend.Start(ctx, req) })
	if err == nil {
		o.down = nil
	}
	return err
}

// delay sets or removes the delay of the backend. It removes the delay even if the caller's context has ended.
func (o *outside) delay(ctx context.Context, req sdk.ConfigureRequest, by time.Duration) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.slow = &req
	if by == 0 {
		ctx = context.WithoutCancel(ctx)
	}
	err := o.act(ctx, func(ctx context.Context) error { return o.backend.Slow(ctx, req, by) })
	if err == nil && by == 0 {
		o.slow = nil
	}
	return err
}

// holds lists the instances at the backend.
func (o *outside) holds(ctx context.Context, req sdk.ConfigureRequest) (list []string, err error) {
	err = o.act(ctx, func(ctx context.Context) error {
		list, err = o.backend.Holds(ctx, req)
		return err
	})
	return list, err
}

// written returns what an instance has written.
func (o *outside) written(ctx context.Context, req sdk.ConfigureRequest, i sdk.Instance) (text string, err error) {
	err = o.act(ctx, func(ctx context.Context) error {
		text, err = o.backend.Written(ctx, req, i)
		return err
	})
	return text, err
}

func (o *outside) readForeign(ctx context.Context, req sdk.ConfigureRequest) (text string, err error) {
	err = o.act(ctx, func(ctx context.Context) error {
		text, err = o.backend.Foreign(ctx, req)
		return err
	})
	return strings.TrimSpace(text), err
}

// change changes an instance at the backend.
func (o *outside) change(ctx context.Context, req sdk.ConfigureRequest, id string) error {
	return o.act(ctx, func(ctx context.Context) error { return o.backend.Change(ctx, req, id) })
}

// restore starts the backend and removes its delay, if a check has not done so.
func (o *outside) restore(ctx context.Context) error {
	o.mu.Lock()
	down, slow := o.down, o.slow
	o.mu.Unlock()
	var errs []error
	if slow != nil {
		errs = append(errs, o.delay(ctx, *slow, 0))
	}
	if down != nil {
		errs = append(errs, o.start(ctx, *down))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("restore the backend: %w", err)
	}
	return nil
}

// try calls every function that needs no instance once, for a new target without instances.
func (o *outside) try(ctx context.Context, req sdk.ConfigureRequest) error {
	if o.backend.Slow != nil {
		if err := o.delay(ctx, req, 0); err != nil {
			return err
		}
	}
	if o.backend.Holds != nil {
		list, err := o.holds(ctx, req)
		if err != nil {
			return err
		}
		if len(list) > 0 {
			return fmt.Errorf("-holds: it listed %q for a cluster without instances; it must list only instances of cluster %s",
				list, req.Cluster)
		}
	}
	if o.backend.Stop != nil {
		if err := errors.Join(o.stop(ctx, req), o.start(ctx, req)); err != nil {
			return err
		}
	}
	if o.backend.Foreign == nil {
		return nil
	}

	var err error
	o.foreign, err = o.readForeign(ctx, req)
	if err == nil && o.foreign == "" {
		return errors.New("-foreign: it printed nothing; configure something by hand that survives a restart of the backend")
	}
	return err
}
