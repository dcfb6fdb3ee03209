package rollouts

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/e2e/soak"
)

// TestI8Canary gives a new revision 5 % of the requests, kills instard during that time, and promotes it. Another one
// becomes unhealthy as a canary, and loses its requests. No request fails.
func TestI8Canary(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	tryCanaries(t, harness.NewCluster(t), "proxy")
}

func TestI8CanaryBehindHAProxy(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c, _ := harness.HAProxyCluster(t)
	tryCanaries(t, c, "haproxy")
}

func tryCanaries(t *testing.T, c *harness.Cluster, driver string) {
	t.Helper()
	settings := []string{"driver=" + driver, "strategy=canary", "bake=0s", "keep_previous=0s"}
	c.Deploy(append(settings, "version=1")...)
	customers := c.Customers(0.5)
	c.Crash("canary", harness.Enters(core.RolloutCanary), append(c.Shop(append(settings, "version=2")...), "-detach")...)

	requests := func() map[int]uint64 {
		counts := map[int]uint64{}
		route, err := c.Node.API.Route(c.Context(), "shop")
		harness.FailOn(t, err)
		for _, o := range route.Observed {
			for _, e := range o.Endpoints {
				counts[e.Revision] += e.Requests
			}
		}
		return counts
	}
	c.Await("the canary has its weight", func() bool {
		r := c.Rollout()
		return r.Phase == core.RolloutCanary && !r.Canary.Since.IsZero()
	})
	before := requests()
	// HAProxy draws a pool at random. With this many draws, the limits are five standard deviations away.
	crowd, err := load.Start(c.Context(), load.Config{
		Target: c.Listen, RevisionHeader: load.ShopRevisionHeader, Timeout: time.Minute,
		Streams: []load.Stream{{Kind: load.KeepAlive, Rate: 1000, Users: 16, Path: "/api/products"}},
	})
	harness.FailOn(t, err)
	t.Cleanup(func() { crowd.Stop() })
	c.Await("12,000 requests", func() bool { return requests()[1]-before[1] > 12000 })
	after := requests()
	c.Satisfied(crowd.Stop())
	old, canary := after[1]-before[1], after[2]-before[2]
	if share := float64(canary) / float64(old+canary); share < 0.04 || share > 0.06 {
		t.Errorf("the canary got %d of %d requests, want 5 %%", canary, old+canary)
	}
	c.Must("rollout", "promote", "shop", "-full")
	c.Settles("the promotion", 2)
	if r := c.Rollout(); r.Phase != core.RolloutSucceeded || r.To != 2 {
		t.Errorf("rollout %s is %s: %+v", r.ID(), r.Phase, r.Failure)
	}

	c.Refuse(append(settings, "version=3", "unhealthy_after=4s")...)
	c.Settles("the bad canary", 2)
	if r := c.Rollout(); r.Phase != core.RolloutFailed || c.Service().Service.Active != 2 {
		t.Errorf("rollout %s is %s: %+v", r.ID(), r.Phase, r.Failure)
	}
	c.Satisfied(customers.Stop())
	c.Hold(judge.All)
}
