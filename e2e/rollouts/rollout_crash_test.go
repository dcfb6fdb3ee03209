package rollouts

import (
	"fmt"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/soak"
)

// TestI4EachInstanceIsMadeOnce kills the daemon at every phase of a rollout and of an instance, under load. Each time
// the rollout finishes after the restart, every instance was created once, no unknown process is left, and no request
// fails.
func TestI4EachInstanceIsMadeOnce(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	quick := []string{"keep_previous=1s", "bake=1s"}
	c.Deploy(append(quick, "version=0")...)
	customers := c.Customers(0.3)
	for i, moment := range soak.Few([]harness.Moment{
		{What: "provisioning", At: harness.Enters(core.RolloutProvisioning)},
		{What: "an instance wanted", At: harness.Desired(core.DesiredRun)},
		{What: "an instance running", At: harness.InstanceIs(core.InstanceRunning)},
		{What: "verifying", At: harness.Enters(core.RolloutVerifying)},
		{What: "switching", At: harness.Enters(core.RolloutSwitching)},
		{What: "baking", At: harness.Enters(core.RolloutBaking)},
		{What: "retiring", At: harness.Enters(core.RolloutRetiring)},
		{What: "an instance drained", At: harness.Desired(core.DesiredDrain)},
		{What: "an instance destroyed", At: harness.Desired(core.DesiredDestroy)},
		{What: "succeeded", At: harness.Enters(core.RolloutSucceeded)},
	}, 3) {
		version := fmt.Sprintf("version=%d", i+1)
		c.Crash(moment.What, moment.At, c.Shop(append(quick, version)...)...)
		c.Settles(moment.What, 2)
		if r := c.Rollout(); r.Phase != core.RolloutSucceeded {
			t.Fatalf("killed at %s: rollout %s is %s, want succeeded", moment.What, r.ID(), r.Phase)
		}
	}
	c.Satisfied(customers.Stop())
	c.Hold(judge.All)
	c.Hold(judge.Enough)
}

// TestI4RollingBackSurvivesACrash does the same with a revision that becomes unhealthy during its bake.
func TestI4RollingBackSurvivesACrash(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	c.Deploy("version=1")
	customers := c.Customers(0.3)
	for i, phase := range []core.RolloutPhase{core.RolloutRollingBack, core.RolloutRolledBack} {
		c.Crash(phase.String(), harness.Enters(phase),
			c.Shop(fmt.Sprintf("version=bad%d", i), "unhealthy_after=6s", "bake=30s")...)
		c.Settles(phase.String(), 2)
		if r := c.Rollout(); r.Phase != core.RolloutRolledBack {
			t.Fatalf("rollout %s is %s, want rolled back", r.ID(), r.Phase)
		}
		if active := c.Service().Service.Active; active != 1 {
			t.Fatalf("revision %d is active, want 1", active)
		}
	}
	c.Satisfied(customers.Stop())
	c.Hold(judge.All)
}
