package rollouts

import (
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/soak"
)

// TestRollingWithoutFailedRequests replaces six instances step by step under load, and kills instard during the
// rollout. Then a revision that becomes unhealthy is rolled back automatically. No request fails (I8), enough instances
// always serve (I2), and max_surge is never exceeded.
func TestRollingWithoutFailedRequests(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	rolling := []string{"strategy=rolling", "count=6", "keep_previous=0s"}
	step := append([]string{"max_surge=2", "max_unavailable=1", "bake=1s"}, rolling...)
	c.Deploy(append(step, "version=1")...)
	customers := c.Customers(0.3)
	c.Crash("a step", harness.Desired(core.DesiredDrain), c.Shop(append(step, "version=2")...)...)
	c.Settles("a step", 6)
	r := c.Rollout()
	if r.Phase != core.RolloutSucceeded || r.To != 2 || r.Rolling == nil || r.Rolling.Joined != 6 {
		t.Fatalf("rollout %s is %s: %+v %+v", r.ID(), r.Phase, r.Rolling, r.Failure)
	}
	c.Hold(judge.Enough)
	c.Hold(judge.Bounded)

	c.Refuse(append(rolling, "max_surge=100%", "max_unavailable=0", "version=3", "unhealthy_after=6s", "bake=20s")...)
	c.Settles("the rollback", 6)
	r = c.Rollout()
	if r.Phase != core.RolloutRolledBack || r.To != 3 || c.Service().Service.Active != 2 {
		t.Fatalf("rollout %s is %s: %+v", r.ID(), r.Phase, r.Failure)
	}
	c.Satisfied(customers.Stop())
	c.Hold(judge.All)
	c.Hold(judge.Bounded)
}
