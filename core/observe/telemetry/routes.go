package telemetry

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

var (
	routeGeneration = gauge("instar_route_generation",
		"Generation of a route's wanted state. It only grows. From the leader only.", "route", "service")
	routeEndpoints = gauge("instar_route_endpoints",
		"Instances that a route sends new requests to. From the leader only.", "route", "service")
	routeTargets = gauge("instar_route_targets", "Healthy traffic targets that carry a route. From the leader only.",
		"route", "service")
	routeLagging = gauge("instar_route_targets_lagging",
		"Those of them that have not confirmed the present generation of the route. From the leader only.",
		"route", "service")
	routeErrors = gauge("instar_route_error_ratio",
		"The highest share of failed answers that a target has reported of a revision behind a route; reported when "+
			"it crosses max_error_rate. From the leader only.", "route", "service")
)

// addRoutes adds the routes, and how many of their targets have applied the present generation.
func (o output) addRoutes(view *state.View) {
	targets := map[string][]core.NodeTarget{} // by driver
	for name, node := range state.Nodes.All(view) {
		for _, t := range node.Targets {
			if t.Kind == core.DriverTraffic && t.Healthy {
				targets[t.Driver] = append(targets[t.Driver], core.NodeTarget{Node: name, Target: t})
			}
		}
	}
	for name, route := range state.Routes.All(view) {
		if route.Spec.Link != nil && route.Spec.Port == "" {
			continue // it only gives a name its address, and never has endpoints
		}
		endpoints := 0
		for i := range route.Pools {
			if route.Pools[i].Weight > 0 {
				endpoints += len(route.Pools[i].Endpoints)
			}
		}
		carriers, lagging, errors := 0, 0, 0.0
		for _, t := range targets[route.Spec.Driver] {
			if !route.Spec.IsCarriedBy(t.Target.Driver, t.Target.Name) || !isReady(view, t.Node) {
				continue
			}
			carriers++
			status, there := state.RouteStatuses.Get(view, core.RouteStatusID(name, t.Node, t.Target.Name))
			if !there || status.Generation < route.Generation {
				lagging++
			}
			for _, share := range status.ErrorRate {
				errors = max(errors, share)
			}
		}
		o.add(routeGeneration, float64(route.Generation), name, route.Service)
		o.add(routeEndpoints, float64(endpoints), name, route.Service)
		o.add(routeTargets, float64(carriers), name, route.Service)
		o.add(routeLagging, float64(lagging), name, route.Service)
		o.add(routeErrors, errors, name, route.Service)
	}
}

// isReady reports whether a node is reachable, so that rollouts wait for its targets.
func isReady(view *state.View, node string) bool {
	status, there := state.NodeStatuses.Get(view, node)
	return !there || status.State == core.NodeReady
}
