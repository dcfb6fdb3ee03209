package sdktest

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/sdk"
)

var computeInterrupted = []computeCheck{
	{"create/cancelled", "I4: a cancelled Create returns soon and can be repeated", func(c *computeRun) {
		spec := c.spec()
		ctx, cancel := context.WithCancel(c.Context())
		cancel()
		ended := make(chan error, 1)
		go func() {
			_, err := c.Driver.Create(ctx, spec)
			ended <- err
		}()
		awaitEnd(c, c.soon(), ended, "Create")
		if c.Failed() {
			return
		}
		// The next call must complete what the cancelled one has begun.
		if i := c.create(spec); i.State != sdk.StateRunning {
			c.Errorf("Create after a cancelled one returns state %q, want running", i.State)
		}
		if _, ok := c.listed(spec.ID); !ok {
			c.Errorf("List does not have the instance")
		}
	}},
	{
		"create/cancelled-inside",
		"I4: a Create that is cancelled at any time returns soon; when repeated, it creates one instance",
		func(c *computeRun) {
			c.atMoments(c.created(), func(spec sdk.InstanceSpec, after time.Duration) {
				c.cancelled("Create", after, func(ctx context.Context) error {
					_, err := c.Driver.Create(ctx, spec)
					return err
				})
				c.completeCreate(spec)
			})
		},
	},
	{
		"create/cancelled-then-destroyed",
		"I4: after a cancelled Create, Destroy leaves nothing, and no instance appears later", func(c *computeRun) {
			took := c.created()
			c.atMoments(took, func(spec sdk.InstanceSpec, after time.Duration) {
				c.cancelled("Create", after, func(ctx context.Context) error {
					_, err := c.Driver.Create(ctx, spec)
					return err
				})
				c.destroy(spec.ID)
				c.nothingOf(spec.ID)
				throughout(c, max(took, c.aWhile()/10), "the destroyed instance does not appear again", func() bool {
					_, there := c.listed(spec.ID)
					return !there
				})
				c.nothingHidden()
			})
		},
	},
	{
		"create/crash-inside",
		"I4: if the driver is killed during Create, it leaves nothing, or an instance that the next Create returns",
		func(c *computeRun) {
			c.needs(c.Reopen != nil, "Reopen")
			c.atMoments(c.created(), func(spec sdk.InstanceSpec, after time.Duration) {
				c.crashed(after, func(ctx context.Context, d sdk.Compute) error {
					_, err := d.Create(ctx, spec)
					return err
				})
				c.completeCreate(spec)
			})
		},
	},
	{"create/crash-then-destroyed", "I4: after a crash during Create, Destroy leaves nothing", func(c *computeRun) {
		c.needs(c.Reopen != nil, "Reopen")
		c.atMoments(c.created(), func(spec sdk.InstanceSpec, after time.Duration) {
			c.crashed(after, func(ctx context.Context, d sdk.Compute) error {
				_, err := d.Create(ctx, spec)
				return err
			})
			c.destroy(spec.ID)
			c.nothingOf(spec.ID)
		})
	}},
	{
		"create/racing-destroy", "I4: concurrent Create and Destroy of one id leave a complete instance or none",
		func(c *computeRun) {
			for range c.rounds() {
				spec := c.spec()
				var group sync.WaitGroup
				var createErr, destroyErr error
				group.Go(func() { _, createErr = c.Driver.Create(c.Context(), spec) })
				group.Go(func() { destroyErr = c.Driver.Destroy(c.Context(), spec.ID, time.Second) })
				group.Wait()
				if createErr != nil && sdk.CodeOf(createErr) != sdk.CodeConflict {
					c.Errorf("Create during Destroy: %v (code %q), want no error or code %q",
						createErr, sdk.CodeOf(createErr), sdk.CodeConflict)
				}
				if destroyErr != nil {
					c.Errorf("Destroy during Create: %v", destroyErr)
				}
				c.nothingHidden()
				c.destroy(spec.ID)
				c.nothingOf(spec.ID)
			}
		},
	},
	{
		"destroy/cancelled",
		"I4: a Destroy that is cancelled at any time returns soon; when repeated, it leaves nothing", func(c *computeRun) {
			grace := time.Second
			if c.Stubborn != nil {
				grace = c.patience() // long enough that only the cancellation can end the wait
			}
			c.atMoments(c.destroyed(), func(spec sdk.InstanceSpec, after time.Duration) {
				if c.Stubborn != nil {
					spec.Config = c.Stubborn
				}
				c.create(spec)
				c.awaitStubborn(spec.ID)
				c.cancelled("Destroy", after, func(ctx context.Context) error { return c.Driver.Destroy(ctx, spec.ID, grace) })
				err := within(c, c.patience(), "a repeated Destroy", func(ctx context.Context) error {
					return c.Driver.Destroy(ctx, spec.ID, 0)
				})
				if err != nil {
					c.Errorf("Destroy after a cancelled one: %v", err)
				}
				c.nothingOf(spec.ID)
			})
		},
	},
	{
		"destroy/crash-inside", "I4: if the driver is killed during Destroy, a repeated Destroy removes the instance",
		func(c *computeRun) {
			c.needs(c.Reopen != nil, "Reopen")
			c.atMoments(c.destroyed(), func(spec sdk.InstanceSpec, after time.Duration) {
				c.create(spec)
				c.crashed(after, func(ctx context.Context, d sdk.Compute) error { return d.Destroy(ctx, spec.ID, time.Second) })
				c.destroy(spec.ID)
				c.nothingOf(spec.ID)
				_, err := c.Driver.Create(c.Context(), spec)
				wantCode(c, err, sdk.CodeConflict, "Create of an id whose Destroy a crash interrupted")
			})
		},
	},
	{"destroy/stubborn", "Destroy kills an instance that still runs after the grace period", func(c *computeRun) {
		c.needs(c.Stubborn != nil, "Stubborn")
		spec := c.spec()
		spec.Config = c.Stubborn
		c.create(spec)
		c.awaitStubborn(spec.ID)
		began := time.Now()
		err := within(c, c.patience(), "Destroy of an instance that does not stop", func(ctx context.Context) error {
			return c.Driver.Destroy(ctx, spec.ID, time.Second)
		})
		if took := time.Since(began); err != nil || took < time.Second {
			c.Errorf("Destroy with a grace period of 1s took %s, %v; want it to wait for 1s, and then to kill the instance",
				took, err)
		}
		c.nothingOf(spec.ID)
	}},
}

// awaitStubborn waits until a Stubborn instance has written that it ignores the request to stop. Before that, the
// running program would still stop when asked.
func (c *computeRun) awaitStubborn(id string) {
	c.Helper()
	isReadable := c.Written != nil || c.declares(sdk.CapLogs)
	if c.Stubborn == nil || !isReadable {
		return
	}
	eventually(c, c.patience(), `the stubborn instance writes "stubborn"`, func() bool {
		return slices.Contains(c.written(id), "stubborn")
	})
}

// created returns how long a Create takes.
func (c *computeRun) created() time.Duration {
	c.Helper()
	spec := c.spec()
	began := time.Now()
	c.create(spec)
	return time.Since(began)
}

// destroyed returns how long a Destroy takes.
func (c *computeRun) destroyed() time.Duration {
	c.Helper()
	spec := c.spec()
	c.create(spec)
	began := time.Now()
	c.destroy(spec.ID)
	return time.Since(began)
}

// atMoments runs round several times, each with another moment at which to interrupt a call that takes this long.
func (c *computeRun) atMoments(took time.Duration, round func(sdk.InstanceSpec, time.Duration)) {
	c.Helper()
	for n := range c.rounds() {
		after := c.moment(n, took)
		spec := c.spec()
		round(spec, after)
		if c.Failed() {
			c.Fatalf("(interrupted after %s; the call takes about %s)", after, took)
		}
	}
}

// cancelled cancels a call after some time, and checks that it returns soon.
func (c *computeRun) cancelled(what string, after time.Duration, call func(context.Context) error) {
	c.Helper()
	interrupted(c, what, after, c.soon(), call)
}

// crashed replaces the driver's process while the call is running.
func (c *computeRun) crashed(after time.Duration, call func(context.Context, sdk.Compute) error) {
	c.Helper()
	c.Driver = crashedDuring(c, &c.Harness, c.Driver, c.Crash, func(T) sdk.Compute { c.reopen(); return c.Driver },
		after, call)
}

// crashedDuring replaces a driver's process while the call is running, and returns the new driver. Without crash, it
// cancels the call, waits until it returns, and reopens the driver: the call is interrupted as well.
func crashedDuring[D any](
	t T, h *Harness, driver D, crash, reopen func(T) D, after time.Duration, call func(context.Context, D) error,
) D {
	t.Helper()
	if crash == nil {
		interrupted(t, "a call", after, h.soon(), func(ctx context.Context) error { return call(ctx, driver) })
		return reopen(t)
	}
	ended := make(chan error, 1)
	go func() { ended <- call(t.Context(), driver) }()
	pause := time.NewTimer(after)
	<-pause.C
	next := crash(t)
	awaitEnd(t, h.patience(), ended, "a call to the process that was killed")
	return next
}

// interrupted cancels a call after some time, and checks that it returns soon.
func interrupted(t T, what string, after, limit time.Duration, call func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- call(ctx) }()
	pause := time.NewTimer(after)
	<-pause.C
	cancel()
	awaitEnd(t, limit, ended, what)
}

// completeCreate checks that a repeated Create completes an interrupted one.
func (c *computeRun) completeCreate(spec sdk.InstanceSpec) {
	c.Helper()
	before, there := c.listed(spec.ID)
	made := c.create(spec)
	if made.State != sdk.StateRunning {
		c.Errorf("Create after an interrupted one returns state %q, want running", made.State)
	}
	if there && before.State == sdk.StateRunning {
		c.same("Create after an interrupted one", made, before)
	}
	if _, ok := c.listed(spec.ID); !ok {
		c.Errorf("List does not have the instance")
	}
	c.nothingHidden()
}
