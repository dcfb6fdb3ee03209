package sdktest

import (
	"time"

	"github.com/instarhq/instar/sdk"
)

// computeRemote has the checks of backends that schedule and check instances by themselves.
var computeRemote = []computeCheck{
	{"obstacle/none", "an instance that runs is no obstacle to its successor", func(c *computeRun) {
		finder := optional[sdk.ObstacleFinder](c, sdk.CapObstacles)
		spec := c.spec()
		c.create(spec)

		asked := sdk.InstanceSpec{Service: spec.Service, Artifact: spec.Artifact, Config: spec.Config, Ports: spec.Ports}
		obstacle, err := finder.FindObstacle(c.Context(), asked)
		if err != nil || obstacle != "" {
			c.Errorf("FindObstacle: %q, %v; want no obstacle", obstacle, err)
		}
	}},
	{"readiness/failing", "I1: an instance whose check cannot pass is not ready", func(c *computeRun) {
		c.needsCapability(sdk.CapReadiness)
		spec := c.spec()
		spec.Ports = append([]sdk.Port{{Name: "unused"}}, spec.Ports...)
		spec.Checks = []sdk.HealthCheck{
			{Type: "http", Port: "unused", Path: "/", Interval: time.Second, Timeout: time.Second, Failures: 1},
		}
		c.create(spec)

		r := c.running(spec.ID).Readiness
		switch {
		case r == nil || !r.Checked:
			c.Skipf("not run: the target leaves the checks to the daemon")
		case r.Ready:
			c.Errorf("the instance is ready, although nothing listens at the port of its check")
		case r.Reason == "":
			c.Errorf("Readiness.reason is empty, want why the instance is not ready")
		}
	}},
}

var trafficRemote = []trafficCheck{
	{"route-check/harmless", "CheckRoute accepts a valid route, and does not create it", func(c *trafficRun) {
		if !c.has(sdk.CapRouteCheck) {
			c.Skipf("the driver does not declare capability %q", sdk.CapRouteCheck)
		}
		checker, ok := c.Driver.(sdk.RouteChecker)
		if !ok {
			c.Fatalf("the driver declares capability %q but does not implement its interface", sdk.CapRouteCheck)
		}

		r := c.route()
		if err := checker.CheckRoute(c.Context(), r); err != nil {
			c.Errorf("CheckRoute: %v", err)
		}
		_, err := c.Driver.Observe(c.Context(), r.ID)
		wantCode(c, err, sdk.CodeNotFound, "Observe after CheckRoute")
	}},
}
