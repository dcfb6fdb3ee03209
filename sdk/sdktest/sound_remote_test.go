package sdktest_test

import (
	"context"

	"github.com/instarhq/instar/sdk"
)

// FindObstacle implements sdk.ObstacleFinder.
func (d *soundCompute) FindObstacle(context.Context, sdk.InstanceSpec) (string, error) {
	if d.is("counts the predecessor as an obstacle") {
		return "the quota is used up", nil
	}
	return "", nil
}

// CheckRoute implements sdk.RouteChecker.
func (d *soundTraffic) CheckRoute(ctx context.Context, route sdk.Route) error {
	if d.fault == "applies a route to check it" {
		return d.Apply(ctx, route)
	}
	return sdk.CheckRoute(route)
}

func (d *soundCompute) addReadiness(i *sdk.Instance, spec sdk.InstanceSpec) {
	if len(spec.Checks) > 0 {
		i.Readiness = &sdk.Readiness{Checked: true, Ready: d.is("calls a running instance ready"), Reason: "no answer"}
	}
}

// RemoveTarget implements sdk.TargetRemover.
func (d *soundCompute) RemoveTarget(context.Context) error {
	if d.is("removes everything with its target") {
		for _, t := range d.world.of(d.cluster) {
			d.world.remove(t.name)
		}
	}
	return nil
}

// RemoveTarget implements sdk.TargetRemover.
func (d *soundTraffic) RemoveTarget(ctx context.Context) error {
	if d.is("removes everything with its target") {
		return d.Remove(ctx, d.plane.list()[0], 100, 0)
	}
	return nil
}
