package agent

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// carrierKey identifies a route at a target of this node.
type carrierKey struct {
	target targetKey
	route  string
}

// trafficTargets returns this node's traffic targets that carry a route.
func (a *Agent) trafficTargets(spec *core.RouteSpec) []targetKey {
	var keys []targetKey
	for _, t := range a.cfg.Host.Targets() {
		if t.CarriesRoutes() && spec.IsCarriedBy(t.Driver, t.Name) && a.mayCarry(targetKey{t.Driver, t.Name}) {
			keys = append(keys, targetKey{t.Driver, t.Name})
		}
	}
	return keys
}

// hasTraffic reports whether this node has a traffic target.
func (a *Agent) hasTraffic(key targetKey) bool {
	return slices.ContainsFunc(a.cfg.Host.Targets(), func(t core.Target) bool {
		return t.Kind == core.DriverTraffic && t.Driver == key.driver && t.Name == key.name
	})
}

// syncRoute starts or wakes the carriers of a route at all targets that should carry it, and stops the others.
func (a *Agent) syncRoute(ctx context.Context, view *state.View, name string) {
	wanted := map[targetKey]bool{}
	if route, ok := state.Routes.Get(view, name); ok {
		for _, target := range a.trafficTargets(&route.Spec) {
			wanted[target] = true
			a.carry(ctx, carrierKey{target, name}, route.Service, route.DataPlaneID())
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for target := range a.knownTraffic {
		if c, ok := a.carriers[carrierKey{target, name}]; ok && !wanted[target] {
			c.letGo()
		}
	}
}

// carry starts the carrier of a route at a target, or wakes it.
func (a *Agent) carry(ctx context.Context, key carrierKey, service, planeID string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c, ok := a.carriers[key]; ok {
		if c.service != service || c.planeID != planeID {
			// the address was handed over; when this carrier ends, the next one starts
			c.letGo()
		}
		c.wakeUp()
		return
	}
	c := newCarrier(ctx, a, key, service, planeID)
	a.carriers[key] = c
	if a.byService[service] == nil {
		a.byService[service] = map[*carrier]struct{}{}
	}
	a.byService[service][c] = struct{}{}
	a.group.Go(func() {
		c.run()
		a.carrierEnded(c)
		if ctx.Err() == nil { // the target may have to carry the route again
			a.syncRoute(ctx, a.view(), key.route)
		}
	})
}

func (a *Agent) carrierEnded(c *carrier) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.carriers, c.key)
	delete(a.byService[c.service], c)
	if len(a.byService[c.service]) == 0 {
		delete(a.byService, c.service)
	}
}

// wakeCarriers wakes the carriers of a service's routes after a change of its instances or rollout.
func (a *Agent) wakeCarriers(service string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for c := range a.byService[service] {
		c.wakeUp()
	}
}

// verifyRoutes makes every carrier read its data plane, because a restarted driver may have lost routes.
func (a *Agent) verifyRoutes() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.carriers {
		c.verifySoon()
	}
}

// verifyRoutesOf is verifyRoutes for the routes that may send to some instances.
func (a *Agent) verifyRoutesOf(instances []string) {
	view, services := a.view(), map[string]struct{}{}
	for _, id := range instances {
		if inst, ok := state.Instances.Get(view, id); ok {
			services[inst.Service] = struct{}{}
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for service := range services {
		for c := range a.byService[service] {
			c.verifySoon()
		}
	}
}

// syncTrafficTarget starts managing a traffic target.
func (a *Agent) syncTrafficTarget(ctx context.Context, key targetKey) {
	a.mu.Lock()
	_, known := a.knownTraffic[key]
	a.knownTraffic[key] = struct{}{}
	a.mu.Unlock()
	if known {
		return
	}
	if a.isShared(core.DriverTraffic, key) {
		a.group.Go(func() {
			a.runWhileLeased(ctx, core.DriverTraffic, key, func(leased context.Context) { a.carryWhileLeased(ctx, leased, key) })
		})
		return
	}
	view := a.view()
	for name := range state.Routes.All(view) { // the target of links opens after its first route
		a.syncRoute(ctx, view, name)
	}
	a.group.Go(func() { a.removeStrays(ctx, key) })
}

// removeStrays removes the routes that a target has and the store does not. They were deleted while this node was not
// running. This is needed only once after the start.
func (a *Agent) removeStrays(ctx context.Context, key targetKey) {
	pause := retry.Backoff{First: time.Second, Most: time.Minute}
	for {
		err := a.removeStraysOnce(ctx, key)
		if err == nil || ctx.Err() != nil {
			return
		}
		a.log.Debug("cannot compare the routes with the store", "driver", key.driver, "target", key.name, "error", err)
		if !waitToRetry(ctx, &pause, err) {
			return
		}
	}
}

// dataPlaneIDs returns the ids that the stored routes have in the data planes.
func dataPlaneIDs(view *state.View) map[string]bool {
	ids := map[string]bool{}
	for _, route := range state.Routes.All(view) {
		ids[route.DataPlaneID()] = true
	}
	return ids
}

func (a *Agent) removeStraysOnce(ctx context.Context, key targetKey) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	driver, err := a.cfg.Host.Traffic(key.driver, key.name)
	if err != nil {
		return err
	}
	ids, err := driver.List(ctx)
	if err != nil {
		return err
	}
	if err := a.cfg.Current(ctx); err != nil {
		return err
	}
	view := a.view()
	known := dataPlaneIDs(view)
	for _, id := range ids {
		if known[id] {
			continue
		}
		seen, err := driver.Observe(ctx, id)
		if sdk.CodeOf(err) == sdk.CodeNotFound {
			continue
		}
		if err != nil {
			return err
		}
		if isOlderThanRestore(view, seen.Generation) {
			a.log.Info("leaving a route that the restored state does not know", "route", id, "driver", key.driver,
				"target", key.name)
			continue
		}
		a.log.Warn("removing a route that the store does not know", "route", id, "driver", key.driver, "target", key.name)
		if err := driver.Remove(ctx, id, seen.Generation, defaultDrain); err != nil {
			return err
		}
	}
	return nil
}
