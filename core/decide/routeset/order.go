package routeset

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// Prerequisites returns the routes of a service that a data plane must apply before a route. Drivers change one route
// at a time. In this order, each request gets either its old or its new route:
//
//   - /admin arrives before / arrives, changes or leaves.
//   - /admin leaves after / has arrived, changed or left.
func Prerequisites(route *core.Route, all []core.Route) (first []*core.Route) {
	isInTheWay := route.Removed &&
		slices.ContainsFunc(all, func(r core.Route) bool { return !r.Removed && r.Spec.Conflict(&route.Spec) != "" })

	for i := range all {
		other := &all[i]
		if isInTheWay && !other.Removed {
			continue // it cannot be applied before this route has left
		}

		isNarrower := !other.Removed && Shadows(&other.Spec, &route.Spec)
		if isNarrower || route.Removed && Shadows(&route.Spec, &other.Spec) {
			first = append(first, other)
		}
	}
	return first
}
