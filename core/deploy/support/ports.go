package support

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/english"
)

// HasHTTPPort reports whether a port has the attribute http.
func HasHTTPPort(s *core.Spec) bool {
	return slices.ContainsFunc(s.Ports, func(p core.Port) bool { return p.HTTP })
}

// HasShortcut reports whether a port is direct, or a port or a route has a preference.
func HasShortcut(s *core.Spec) bool {
	return slices.ContainsFunc(s.Ports, func(p core.Port) bool { return p.Direct || p.Prefer != "" }) ||
		slices.ContainsFunc(s.Routes, func(r core.RouteSpec) bool { return r.Prefer != "" })
}

func (s *Service) checkPrefer(r state.Reader) error {
	for _, route := range s.Spec.Routes {
		if route.Prefer != "" && !state.HasCapability(r, core.DriverTraffic, route.Driver, string(sdk.CapPrefer)) {
			return s.refuse(fmt.Sprintf("remove prefer, or use a driver with the capability %q", sdk.CapPrefer),
				"has prefer in route %q, which the traffic driver %s does not support", route.Name, route.Driver)
		}
	}
	return nil
}

// checkDirect refuses direct ports where they cannot work, or cannot be guarded.
func (s *Service) checkDirect(r state.Reader) error {
	if !s.Spec.HasDirectPort() {
		return nil
	}
	if ScalesBy(s.Scale, counted...) {
		return s.refuse("remove direct, or the scale block", "scales by requests, but nothing counts those of a direct port")
	}
	if !s.IsNew {
		return nil
	}

	const hint = "without direct = true, calls take the encrypted way through the nodes' relays"
	driver := s.Spec.Compute.Driver
	if !state.HasCapability(r, core.DriverCompute, driver, string(sdk.CapDirect)) {
		return s.refuse(hint, "has a direct port, which the compute driver %s does not support", driver)
	}

	// Any node may get a caller or a route, so all of them must be able to take part.
	nodes := maps.Collect(state.Nodes.All(r))
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		if lack := nodes[name].Direct.Lack; lack != "" && !state.IsRemoved(r, name) {
			return s.refuse(hint, "has a direct port, which does not work with node %s: %s", name, lack)
		}
	}

	if state.HasCapability(r, core.DriverCompute, driver, core.CapContainers) {
		return nil // the number is that inside the container
	}
	return s.checkDirectNumbers()
}

// checkDirectNumbers refuses a fixed number at which a route of the service listens.
func (s *Service) checkDirectNumbers() error {
	for _, p := range s.Spec.Ports {
		if !p.Direct || p.Number == 0 {
			continue
		}

		hint := fmt.Sprintf("write called_at = %d instead of number, and let the program listen at port.%s",
			p.CalledNumber(), p.Name)
		for _, route := range s.Spec.Routes {
			if strings.HasSuffix(route.Listen, ":"+strconv.Itoa(p.Number)) {
				return s.refuse(hint, "has the direct port %d, at which its route %q listens, too", p.Number, route.Name)
			}
		}
	}
	return nil
}

// directWarnings says what a service gives up, in the release that makes a port direct.
func (s *Service) directWarnings(r state.Reader) []string {
	svc, _ := state.Services.Get(r, s.Name)
	active, _ := state.Revisions.Get(r, core.RevisionID(s.Name, svc.Active))
	var ports []string
	for _, p := range s.Spec.Ports {
		if p.Direct && !active.Spec.PortNamed(p.Name).Direct {
			ports = append(ports, "port."+p.Name)
		}
	}

	members := s.Spec.Ensemble.Members()
	repeatsFirstMember := slices.Index(members, s.Name) > 0
	if len(ports) == 0 || !s.IsNew || repeatsFirstMember {
		return nil
	}

	warnings := []string{fmt.Sprintf("instar does not encrypt, hold, drain or count the direct calls to %s, "+
		"and every program and container on the nodes can make them", english.And(ports))}
	if svc.Active == 0 || active.Spec.HasDirectPort() {
		return warnings
	}
	for _, caller := range planning.Callers(r, s.Name) {
		if !slices.Contains(members, caller) && isNamingProcess(r, caller, s.Name) {
			warnings = append(warnings, fmt.Sprintf("%s calls it through a proxy until its next release or restart", caller))
		}
	}
	return warnings
}

// directRouteWarnings names the routes whose clients the program begins to see, because it may have rules by address.
func (s *Service) directRouteWarnings(r state.Reader) (warnings []string) {
	if !s.IsNew || !state.HasCapability(r, core.DriverCompute, s.Spec.Compute.Driver, core.CapProcesses) {
		return nil
	}

	svc, _ := state.Services.Get(r, s.Name)
	active, _ := state.Revisions.Get(r, core.RevisionID(s.Name, svc.Active))
	for _, route := range s.Spec.Routes {
		wasDirect := slices.ContainsFunc(active.Spec.Routes, func(old core.RouteSpec) bool {
			return old.Name == route.Name && active.Spec.IsDirectRoute(&old)
		})
		if s.Spec.IsDirectRoute(&route) && !wasDirect {
			warnings = append(warnings, fmt.Sprintf("through route %q, the program may see its clients' own addresses "+
				"as well as those of the nodes", route.Name))
		}
	}
	return warnings
}

// isNamingProcess reports whether a caller has a name for a service that leads to the loopback interface.
func isNamingProcess(r state.Reader, caller, service string) bool {
	svc, _ := state.Services.Get(r, caller)
	active, _ := state.Revisions.Get(r, core.RevisionID(caller, svc.Active))
	return active.Spec.HasNameFor(service) &&
		state.HasCapability(r, core.DriverCompute, active.Spec.Compute.Driver, core.CapProcesses)
}
