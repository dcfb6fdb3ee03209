package sdktest

import (
	"sync"
	"time"

	"github.com/instarhq/instar/sdk"
)

var computeDestroy = []computeCheck{
	{"destroy/leaves-nothing", "I4: Destroy leaves nothing and is idempotent", func(c *computeRun) {
		spec := c.spec()
		c.create(spec)
		for range 3 {
			c.destroy(spec.ID)
		}
		if i, ok := c.listed(spec.ID); ok {
			c.Errorf("List has the destroyed instance: %+v", i)
		}
		_, err := c.Driver.Inspect(c.Context(), spec.ID)
		wantCode(c, err, sdk.CodeNotFound, "Inspect of a destroyed instance")
	}},
	{"destroy/unknown-id", "Destroy of an unknown id succeeds", func(c *computeRun) {
		if err := c.Driver.Destroy(c.Context(), newID("unknown"), time.Second); err != nil {
			c.Errorf("Destroy of an unknown id: %v", err)
		}
	}},
	{"destroy/concurrent", "concurrent calls of Destroy with one id all succeed", func(c *computeRun) {
		spec := c.spec()
		c.create(spec)
		var group sync.WaitGroup
		errs := make([]error, 8)
		for n := range errs {
			group.Go(func() { errs[n] = c.Driver.Destroy(c.Context(), spec.ID, time.Second) })
		}
		group.Wait()
		for _, err := range errs {
			if err != nil {
				c.Errorf("concurrent Destroy: %v", err)
			}
		}
		_, err := c.Driver.Inspect(c.Context(), spec.ID)
		wantCode(c, err, sdk.CodeNotFound, "Inspect of a destroyed instance")
	}},
	{"destroy/after-restart", "I4: a new process can destroy instances of the previous one", func(c *computeRun) {
		spec := c.spec()
		c.create(spec)
		c.reopen()
		c.destroy(spec.ID)
		if i, ok := c.listed(spec.ID); ok {
			c.Errorf("List has the destroyed instance: %+v", i)
		}
	}},
	{"destroy/exited", "an instance that has exited has its exit status, and can be destroyed", func(c *computeRun) {
		c.needs(c.Exits != nil, "Exits")
		spec := c.spec()
		spec.Config = c.Exits
		c.create(spec)
		i := c.exited(spec.ID)
		wantRecent(c, "Exit.at", i.Exit.At)
		if i.Exit.Message == "" || (i.Exit.Code == 0 && i.Exit.Signal == "") {
			c.Errorf("exit is %+v, want a status other than 0 and a message", *i.Exit)
		}
		c.destroy(spec.ID)
		_, err := c.Driver.Inspect(c.Context(), spec.ID)
		wantCode(c, err, sdk.CodeNotFound, "Inspect of a destroyed instance")
	}},
	{"destroy/leaves-others", "I5: Destroy of one instance does not affect the others", func(c *computeRun) {
		one := c.spec()
		two := c.specOf(one.ID + "0")
		c.create(one)
		other := c.create(two)
		c.destroy(one.ID)
		i, err := c.Driver.Inspect(c.Context(), two.ID)
		if err != nil || i.State != sdk.StateRunning {
			c.Fatalf("after Destroy of %s, an instance whose id only begins with that is %q, %v; want running",
				one.ID, i.State, err)
		}
		c.same("the other instance", i, other)
	}},
}
