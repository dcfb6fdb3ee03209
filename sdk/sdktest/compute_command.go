package sdktest

import (
	"encoding/json"
	"time"

	"github.com/instarhq/instar/sdk"
)

var computeCommand = []computeCheck{
	{"command/replaces", "the command of a request replaces the configured one and runs once", func(c *computeRun) {
		c.needsCapability(sdk.CapCommand)
		c.needs(c.Exits != nil, "Exits")
		spec := c.spec()
		spec.Command = commandOf(c, c.Exits)
		if len(spec.Command) == 0 {
			c.Skipf("not run: Exits has no attribute \"command\"")
		}
		first := c.create(spec)
		if i := c.exited(spec.ID); i.Exit.Code == 0 {
			c.Errorf("the instance has exited with status 0, want the status of the command: %+v", i.Exit)
		}
		again := c.create(spec)
		c.same("Create after the exit", again, first)
		if again.State != sdk.StateExited {
			c.Errorf("Create after the exit gives state %q, want exited: the command must not run again", again.State)
		}
		other := c.spec()
		c.create(other)
		c.running(other.ID) // without a command in the request, the configured one runs
	}},
	{"health/command", "a health command that fails has a result, and leaves the instance as it is", func(c *computeRun) {
		c.needsCapability(sdk.CapHealthCommand)
		c.needs(c.Exits != nil, "Exits")
		commander, ok := c.Driver.(sdk.HealthCommander)
		if !ok {
			c.Fatalf("the driver declares capability %q but does not implement sdk.HealthCommander", sdk.CapHealthCommand)
		}
		spec, command := c.spec(), commandOf(c, c.Exits)
		if len(command) == 0 {
			c.Skipf("not run: Exits has no attribute \"command\"")
		}
		ask := sdk.InstanceSpec{ID: spec.ID, Env: spec.Env, Command: command}
		if _, err := commander.RunHealthCommand(c.Context(), ask, time.Second); sdk.CodeOf(err) != sdk.CodeNotFound {
			c.Errorf("RunHealthCommand before Create: %v, want NotFound", err)
		}
		first := c.create(spec)
		for _, timeout := range []time.Duration{time.Minute, time.Nanosecond} {
			if result, err := commander.RunHealthCommand(c.Context(), ask, timeout); err != nil || result.Failure == "" {
				c.Errorf("RunHealthCommand of Exits with the timeout %s: %+v, %v; want a failure and no error",
					timeout, result, err)
			}
		}
		c.same("after health commands", c.running(spec.ID), first)
	}},
	{"stop/command", "a command before a stop gets all of its time, and does not hinder Destroy", func(c *computeRun) {
		c.needsCapability(sdk.CapBeforeStop)
		c.needs(c.Talks != nil, "Talks")
		commander, ok := c.Driver.(sdk.HealthCommander)
		if !ok || !c.declares(sdk.CapHealthCommand) {
			c.Fatalf("capability %q needs %q and sdk.HealthCommander", sdk.CapBeforeStop, sdk.CapHealthCommand)
		}
		spec, command := c.spec(), commandOf(c, c.Talks)
		if len(command) == 0 {
			c.Skipf("not run: Talks has no attribute \"command\"")
		}
		c.create(spec)
		c.running(spec.ID)

		began, timeout := time.Now(), c.aWhile()
		ask := sdk.InstanceSpec{ID: spec.ID, Env: spec.Env, Command: command}
		result, err := commander.RunHealthCommand(c.Context(), ask, timeout)
		if took := time.Since(began); err != nil || result.Failure == "" || took < timeout {
			c.Errorf("RunHealthCommand of Talks, which does not end, with the timeout %s: %+v, %v after %s; want a failure "+
				"after the timeout", timeout, result, err, took)
		}

		c.destroy(spec.ID)
		c.nothingOf(spec.ID)
	}},
}

// commandOf returns the attribute "command" of a workload's configuration.
func commandOf(t T, config json.RawMessage) []string {
	t.Helper()
	var with struct {
		Command []string `json:"command"`
	}
	if err := json.Unmarshal(config, &with); err != nil {
		t.Fatalf("the configuration is not valid: %v", err)
	}
	return with.Command
}
