package support

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// CheckRouteDrivers refuses a new route whose driver no node has, while nodes have other traffic drivers. Its rollout
// would wait for ever. A cluster without any traffic target may still get one.
func CheckRouteDrivers(r state.Reader, routes []core.RouteSpec) error {
	var drivers []string
	for _, node := range state.Nodes.All(r) {
		for _, t := range node.Targets {
			if t.Kind == core.DriverTraffic && !core.IsLinkTarget(t.Name) && !slices.Contains(drivers, t.Driver) {
				drivers = append(drivers, t.Driver)
			}
		}
	}
	if len(drivers) == 0 {
		return nil
	}

	slices.Sort(drivers)
	for i := range routes {
		route := &routes[i]
		if state.Routes.Seq(r, route.Name) == 0 && !slices.Contains(drivers, route.Driver) {
			return core.Errorf(core.CodeInvalid, "route %q uses the traffic driver %s, but the nodes have only %s",
				route.BlockName(), route.Driver, english.Some(drivers, 5)).WithObject(core.KindRoute, route.Name).
				WithHint("write driver = %q in the route, or give a node a block traffic %q \"NAME\" {}", drivers[0], route.Driver)
		}
	}
	return nil
}
