package agent

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"

	"github.com/instarhq/instar/core/internal/filters"
)

// checkOrder returns an error while a change of a route would give the requests of a guarded route to a wider one of
// the same service. Carriers work independently, but /admin must arrive in the data plane before /, and leave after it.
func (c *carrier) checkOrder(ctx context.Context, driver sdk.Traffic, route *core.Route) error {
	var failed error
	isThere := func(r *core.Route) bool {
		seen, err := driver.Observe(ctx, r.DataPlaneID())
		if err != nil && sdk.CodeOf(err) != sdk.CodeNotFound {
			failed = err
		}
		return err == nil && (seen.Listening || len(seen.Pools) > 0)
	}
	for _, other := range state.Routes.By(c.agent.view(), state.ByService, route.Service) {
		switch {
		case other.Removed != route.Removed || !other.Spec.IsCarriedBy(c.key.target.driver, c.key.target.name):
		case route.Removed && guardsPartOf(&route.Spec, &other.Spec) && isThere(&other):
			return sdk.Unavailable(0, "it guards a part of route %s, and waits for the removal of that", other.Name)
		case !route.Removed && guardsPartOf(&other.Spec, &route.Spec) && !isThere(&other) && !isThere(route):
			return cmp.Or(failed, sdk.Unavailable(0, "it waits for route %s, which guards a part of it", other.Name))
		}
	}
	return failed
}

// guardsPartOf reports whether a route is guarded, and wider would get some of its requests without it.
func guardsPartOf(route, wider *core.RouteSpec) bool {
	if route.Listen != wider.Listen || !filters.ForDriver(route.Filters, false).IsGuarded() {
		return false
	}
	if route.Host == wider.Host {
		return strings.HasPrefix(route.Path, wider.Path+"/")
	}
	return slices.Contains([]string{core.WildcardOf(route.Host), ""}, wider.Host)
}
