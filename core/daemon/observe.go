package daemon

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

// observeFor is the timeout for reading a route from a data plane.
const observeFor = 3 * time.Second

// observeRoute reads the current state of a route from this node's traffic targets.
func (d *Daemon) observeRoute(ctx context.Context, route core.Route) []core.RouteObservation {
	ctx, cancel := context.WithTimeout(ctx, observeFor)
	defer cancel()
	var all []core.RouteObservation
	for _, t := range d.host.Targets() {
		if t.Kind != core.DriverTraffic || !route.Spec.IsCarriedBy(t.Driver, t.Name) {
			continue
		}
		seen := core.RouteObservation{Node: d.cfg.Node, Driver: t.Driver, Target: t.Name}
		driver, err := d.host.Traffic(t.Driver, t.Name)
		var o sdk.Observation
		if err == nil {
			o, err = driver.Observe(ctx, route.DataPlaneID())
		}
		if err != nil {
			seen.Failure = err.Error()
		}
		seen.Held = o.Held
		for _, pool := range o.Pools {
			for _, e := range pool.Endpoints {
				seen.Endpoints = append(seen.Endpoints, endpointObservation(pool.Revision, e))
			}
		}
		for _, e := range o.Draining {
			seen.Endpoints = append(seen.Endpoints, endpointObservation(0, e))
		}
		all = append(all, seen)
	}
	return all
}

func endpointObservation(revision int, e sdk.EndpointObservation) core.EndpointObservation {
	return core.EndpointObservation{
		Instance: e.ID, Address: e.Address, Revision: revision, State: string(e.State),
		InFlight: e.InFlight, Requests: e.Requests, Errors: e.Errors, Reason: e.Reason,
	}
}
