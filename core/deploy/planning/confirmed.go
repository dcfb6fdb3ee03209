package planning

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Confirmations returns which healthy traffic targets have the stored route in effect, and which do not yet, each with
// the reason that its node has reported, or "".
func Confirmations(r state.Reader, route *core.Route) (have []string, lack map[string]string) {
	lack = map[string]string{}
	for _, t := range trafficTargets(r) {
		if !t.Healthy || !route.Spec.IsCarriedBy(t.Driver, t.Name) {
			continue
		}
		at := t.Node + "/" + t.Name
		if s, _ := state.RouteStatuses.Get(r,
			core.RouteStatusID(route.Name, t.Node, t.Name)); s.Generation < route.Generation || s.Removed != route.Removed {
			lack[at] = s.Failure
		} else {
			have = append(have, at)
		}
	}
	return have, lack
}

// FindUncontrolled names a shared target of a route that cannot be controlled, and may still forward; empty: none.
func FindUncontrolled(r state.Reader, spec *core.RouteSpec) string {
	for _, t := range trafficTargets(r) {
		if t.Shared && t.GiveUp != "" && spec.IsCarriedBy(t.Driver, t.Name) {
			return t.Driver + "/" + t.Name
		}
	}
	return ""
}
