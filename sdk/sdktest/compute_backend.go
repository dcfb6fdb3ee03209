package sdktest

import (
	"context"
	"time"

	"github.com/instarhq/instar/sdk"
)

var computeBackend = []computeCheck{
	{
		"backend/lost", "without its backend a driver returns Unavailable, and does not report an instance as missing",
		func(c *computeRun) {
			c.needsOutage(c)
			spec, late, doomed := c.spec(), c.spec(), c.spec()
			first := c.create(spec)
			c.create(doomed)
			over := c.outage(c, &c.ending)
			for what, call := range map[string]func(context.Context) error{
				"Create":            func(ctx context.Context) error { _, err := c.Driver.Create(ctx, late); return err },
				"a repeated Create": func(ctx context.Context) error { _, err := c.Driver.Create(ctx, spec); return err },
				"Inspect":           func(ctx context.Context) error { _, err := c.Driver.Inspect(ctx, spec.ID); return err },
				"List": func(ctx context.Context) error {
					_, err := c.Driver.List(ctx, c.Configure.Cluster)
					return err
				},
			} {
				err := within(c, c.patience(), what+" without the backend", call)
				wantCode(c, err, sdk.CodeUnavailable, "%s without the backend", what)
			}
			// This is another instance, because a driver may refuse an id as soon as its Destroy has begun.
			err := within(c, c.patience(), "Destroy without the backend", func(ctx context.Context) error {
				return c.Driver.Destroy(ctx, doomed.ID, time.Second)
			})
			wantCode(c, err, sdk.CodeUnavailable, "Destroy without the backend")
			over()
			c.awaitBackend()
			i, err := c.Driver.Inspect(c.Context(), spec.ID)
			if err != nil {
				c.Fatalf("Inspect after the backend has started again: %v", err)
			}
			c.labels("Inspect after the backend has started again", i, first)
			if again := c.create(spec); !again.Created.Equal(first.Created) {
				c.Errorf("a repeated Create after the backend has started again created a second instance")
			}
			c.create(late)
			c.running(late.ID)
			c.nothingHidden()
			c.destroy(spec.ID)
			c.destroy(late.ID)
			c.destroy(doomed.ID)
			c.nothingOf(spec.ID)
			c.nothingOf(doomed.ID)
		},
	},
	{
		"backend/lost-watch", "Watch does not report an instance as destroyed because the backend is down",
		func(c *computeRun) {
			c.needsOutage(c)
			spec := c.spec()
			c.create(spec)
			w := c.watch()
			w.await(spec.ID, sdk.StateRunning, c.patience())
			over := c.outage(c, &c.ending)
			throughout(c, c.aWhile()/2, "the instance is not reported as destroyed", func() bool {
				return !w.was(spec.ID, sdk.StateDestroyed)
			})
			over()
			c.awaitBackend()
			late := c.spec()
			c.create(late)
			after := c.watch() // the first Watch may have ended with the backend
			after.await(late.ID, sdk.StateRunning, c.patience())
			if w.was(spec.ID, sdk.StateDestroyed) || after.was(spec.ID, sdk.StateDestroyed) {
				c.Errorf("Watch reported an instance as destroyed that the backend still has")
			}
		},
	},
	{
		"backend/lost-inside-create",
		"I4: if the backend stops during Create, it leaves nothing, or an instance that the next Create returns",
		func(c *computeRun) {
			c.needsOutage(c)
			c.atMoments(c.created(), func(spec sdk.InstanceSpec, after time.Duration) {
				c.lostInside("Create", after, func(ctx context.Context) error {
					_, err := c.Driver.Create(ctx, spec)
					return err
				})
				c.completeCreate(spec)
				c.destroy(spec.ID)
				c.nothingOf(spec.ID)
			})
		},
	},
	{
		"backend/lost-inside-destroy",
		"I4: if the backend stops during Destroy, a repeated Destroy removes the instance", func(c *computeRun) {
			c.needsOutage(c)
			c.atMoments(c.destroyed(), func(spec sdk.InstanceSpec, after time.Duration) {
				c.create(spec)
				c.lostInside("Destroy", after, func(ctx context.Context) error {
					return c.Driver.Destroy(ctx, spec.ID, time.Second)
				})
				c.destroy(spec.ID)
				c.nothingOf(spec.ID)
			})
		},
	},
	{
		"backend/slow", "I4: calls to a slow backend return when their context ends; a repeated Create creates one instance",
		func(c *computeRun) {
			if c.Slow == nil {
				c.Skipf("not run: the fixture has no Slow")
			}
			c.atEnd(func() { c.Slow(c, 0) })
			for _, delay := range []time.Duration{c.soon(), c.patience()} {
				spec := c.spec()
				c.Slow(c, delay)
				c.cancelled("Create at a slow backend", c.aWhile()/10, func(ctx context.Context) error {
					_, err := c.Driver.Create(ctx, spec)
					return err
				})
				c.cancelled("List at a slow backend", c.aWhile()/10, func(ctx context.Context) error {
					_, err := c.Driver.List(ctx, c.Configure.Cluster)
					return err
				})
				c.Slow(c, 0)
				c.completeCreate(spec)
				c.destroy(spec.ID)
				c.nothingOf(spec.ID)
			}
		},
	},
}

// lostInside stops the backend during a call, and starts it when the call has returned.
func (c *computeRun) lostInside(what string, after time.Duration, call func(context.Context) error) {
	c.Helper()
	ended := make(chan error, 1)
	go func() { ended <- call(c.Context()) }()
	pause := time.NewTimer(after)
	<-pause.C
	over := c.outage(c, &c.ending)
	select {
	case err := <-ended: // the call may have finished before the backend stopped
		c.Logf("%s ended with %v", what, err)
	case <-time.After(c.patience()):
		c.Fatalf("%s did not return within %s after the backend was stopped", what, c.patience())
	}
	over()
	c.awaitBackend()
}

// awaitBackend waits until the driver can reach its backend again.
func (c *computeRun) awaitBackend() {
	c.Helper()
	eventually(c, c.patience(), "the driver can reach its backend again", func() bool {
		_, err := c.Driver.List(c.Context(), c.Configure.Cluster)
		return err == nil
	})
}
