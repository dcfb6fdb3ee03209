package drivers

import (
	"encoding/json"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/soak"
)

// forget ignores instances whose containers were also started manually.
func forget(s *harness.Starts, ids ...string) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	for _, id := range ids {
		delete(s.Of, id)
	}
}

// TestDockerService replaces a service in containers under load, while instard is killed at every phase and dockerd
// restarts. No request fails.
func TestDockerService(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewDockerCluster(t)
	c.Must(c.Args(0)...)
	customers := c.Customers(0.3)
	version := 0
	next := func() []string {
		version++
		return c.Args(version)
	}
	c.Must(next()...)
	c.Settled("a rollout without disturbances")
	for _, moment := range []harness.Moment{
		{What: "provisioning", At: harness.Enters(core.RolloutProvisioning)},
		{What: "an instance wanted", At: harness.Desired(core.DesiredRun)},
		{What: "verifying", At: harness.Enters(core.RolloutVerifying)},
		{What: "switching", At: harness.Enters(core.RolloutSwitching)},
		{What: "baking", At: harness.Enters(core.RolloutBaking)},
		{What: "retiring", At: harness.Enters(core.RolloutRetiring)},
		{What: "an instance destroyed", At: harness.Desired(core.DesiredDestroy)},
	} {
		c.Crash(moment.What, moment.At, next()...)
		c.Settled("the daemon was killed at " + moment.What)
		if r := c.Rollout(); r.Phase != core.RolloutSucceeded {
			t.Fatalf("killed at %s: rollout %s is %s, want succeeded", moment.What, r.ID(), r.Phase)
		}
	}

	// The engine crashes while a rollout creates instances, and once more without a rollout. No request fails, not
	// even while the next dockerd configures the packet filter and published ports refuse connections.
	done := c.Start(next()...)
	c.Await("the rollout begins", func() bool { return len(c.Instances()) > 2 })
	c.RestartEngine()
	<-done
	c.Settled("dockerd was killed in a rollout")
	if r := c.Rollout(); r.Phase != core.RolloutSucceeded {
		t.Errorf("dockerd was killed: rollout %s is %s, want succeeded", r.ID(), r.Phase)
	}
	c.RestartEngine()
	c.Settled("dockerd was killed")
	c.Satisfied(customers.Stop())
	c.Hold(judge.Enough)
	c.Hold(judge.All)
	if c.Failed() {
		tellTroubles(c)
	}
}

// tellTroubles logs the problems that the agent has reported for instances.
func tellTroubles(c *harness.DockerCluster) {
	for _, record := range c.Records() {
		for _, op := range record.Txn.Ops {
			var status core.InstanceStatus
			if op.Kind != core.KindInstanceStatus || json.Unmarshal(op.Value, &status) != nil {
				continue
			}
			if status.Unhealthy != "" || status.Failure != nil {
				c.Logf("record %d: %s is %s: %s %+v", record.Seq, status.ID, status.Phase, status.Unhealthy, status.Failure)
			}
		}
	}
}
