package agent

import (
	"context"
	"reflect"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/routeset"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// checkOrder returns an error while a change of a route must wait for another route of its service, because carriers
// work independently: see routeset.Prerequisites.
func (c *carrier) checkOrder(ctx context.Context, driver sdk.Traffic, route *core.Route) error {
	view := c.agent.view()
	var carried []core.Route
	for _, other := range state.Routes.By(view, state.ByService, route.Service) {
		if other.Spec.IsCarriedBy(c.key.target.driver, c.key.target.name) && !other.IsChallenge() {
			carried = append(carried, other)
		}
	}
	first := routeset.Prerequisites(route, carried)
	if len(first) == 0 || route.IsChallenge() {
		return nil
	}

	own, err := observePresent(ctx, driver, route)
	if err != nil || !c.changesAccess(route, own) {
		return err
	}

	for _, other := range first {
		// Only a guard is worth waiting for a route that fails, for example because it gets no certificate.
		isForGuard := routeset.IsGuarded(&other.Spec)
		if routeset.Shadows(&route.Spec, &other.Spec) {
			isForGuard = routeset.IsGuarded(&route.Spec)
		}
		status, _ := state.RouteStatuses.Get(view, core.RouteStatusID(other.Name, c.agent.cfg.Node, c.key.target.name))
		if status.Failure != "" && !isForGuard {
			continue
		}

		seen, err := observePresent(ctx, driver, other)
		if err != nil {
			return err
		}
		isOutdated := route.Removed && seen != nil && seen.Generation < other.Generation
		if isOutdated || (seen == nil) != other.Removed {
			return sdk.Unavailable(0, "it waits for route %s, which matches some of the same requests", other.Name)
		}
	}
	return nil
}

// observePresent reads a route from the data plane; nil: it gets no requests there.
func observePresent(ctx context.Context, driver sdk.Traffic, route *core.Route) (*sdk.Observation, error) {
	seen, err := driver.Observe(ctx, route.DataPlaneID())
	if err != nil && sdk.CodeOf(err) != sdk.CodeNotFound {
		return nil, err
	}
	if err == nil && (seen.Listening || len(seen.Pools) > 0) {
		return &seen, nil
	}
	return nil, nil
}

// changesAccess reports whether applying a route changes who reaches which revision. Other changes, such as new
// endpoints, never wait.
func (c *carrier) changesAccess(route *core.Route, seen *sdk.Observation) bool {
	if route.Removed {
		return seen != nil
	}
	if seen == nil || c.has == nil || !reflect.DeepEqual(c.has.Spec, route.Spec) {
		return true
	}

	isReachable := func(p core.Pool) bool { return p.Weight > 0 || p.Preview }
	return slices.ContainsFunc(route.Pools, func(next core.Pool) bool {
		wasReachable := func(p core.Pool) bool { return p.Revision == next.Revision && isReachable(p) }
		return isReachable(next) && !slices.ContainsFunc(c.has.Pools, wasReachable)
	})
}
