package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// ensureRoute applies the route to the data plane if it differs, and reads it back. The observation is nil when the
// route was removed completely.
func (c *carrier) ensureRoute(stored *core.Route) (*sdk.Observation, error) {
	var noUsers error
	c.usersFile, noUsers = c.agent.updateUsersFile(c.ctx, stored)
	if noUsers != nil && c.usersFile == "" {
		return nil, noUsers
	}
	seen, err := c.ensureApplied(stored) // also without users, or an open route would get its requests
	return seen, cmp.Or(err, noUsers)
}

// ensureApplied is ensureRoute after the file of the users was written.
func (c *carrier) ensureApplied(stored *core.Route) (*sdk.Observation, error) {
	stored, outdated := c.addCertificate(stored)
	if stored == nil {
		return nil, outdated
	}
	c.outdated = outdated != nil
	if c.outdated {
		c.log.Warn("the route has an older certificate for now", "error", outdated)
	}
	stored, err := c.listenHere(stored)
	if err != nil {
		return nil, err
	}
	if err := c.checkLoopback(stored); err != nil {
		return nil, err
	}
	way := c.reachable(stored)
	route := way.Route
	if c.applied == stored.Generation && c.number > stored.Generation {
		route = withGeneration(route, c.number)
	}
	if c.verify.Swap(false) || c.applied == stored.Generation {
		// After a restart the data plane usually has the desired route. Then nothing is applied.
		seen, err := c.observe()
		if err == nil && differs(route, seen) == nil {
			c.applied, c.number, c.has = stored.Generation, route.Generation, route
			return seen, way.cut
		}
		if c.applied == stored.Generation {
			if err != nil {
				return nil, err
			}
			c.log.Warn("the route in the data plane differs, applying it again", "difference", differs(route, seen))
			c.reportDrift(seen)
		}
	}
	if way.dead {
		if seen, err := c.observe(); err != nil || c.serves(seen) {
			return nil, errors.Join(way.cut, err) // the endpoints in the data plane may still work
		}
	}
	c.countBeforeChange()
	seen, err := c.applyRoute(route)
	if err != nil && c.isBehind(route) {
		route, err = c.renumber(route)
		if err == nil {
			seen, err = c.applyRoute(route)
		}
	}
	if err != nil {
		c.moveLink(stored)
		return nil, err
	}
	c.applied, c.number, c.has = stored.Generation, route.Generation, route
	return seen, way.cut
}

func withGeneration(route *core.Route, generation uint64) *core.Route {
	copied := *route
	copied.Generation = generation
	return &copied
}

// applyRoute applies the route and reads it back.
func (c *carrier) applyRoute(route *core.Route) (*sdk.Observation, error) {
	err := c.withDriver(c.ctx, func(ctx context.Context, driver sdk.Traffic) error {
		err := c.checkOrder(ctx, driver, route)
		if err != nil {
			return err
		}
		if route.Removed {
			return driver.Remove(ctx, c.planeID, route.Generation, route.Spec.Drain.Std())
		}
		return c.applyFiltered(ctx, driver, route)
	})
	if err != nil {
		return nil, err
	}
	seen, err := c.observe()
	if err != nil {
		return nil, err
	}
	return seen, differs(route, seen)
}

// observe reads the route from the data plane; nil: it does not have the route.
func (c *carrier) observe() (*sdk.Observation, error) {
	var seen sdk.Observation
	err := c.withDriver(c.ctx, func(ctx context.Context, driver sdk.Traffic) (err error) {
		seen, err = driver.Observe(ctx, c.planeID)
		return err
	})
	if sdk.CodeOf(err) == sdk.CodeNotFound {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if seen.Listening {
		c.listens.Store(true)
	}
	if c.agent.halted.Load() { // its listener is closed on purpose
		route, _ := state.Routes.Get(c.agent.view(), c.key.route)
		seen.Listening = seen.Listening || !route.Removed
	}
	return &seen, nil
}

// differs describes the difference between the desired route and the data plane's; nil: none.
func differs(route *core.Route, seen *sdk.Observation) error {
	if route.Removed {
		if seen != nil && (seen.Listening || len(seen.Pools) > 0) {
			return fmt.Errorf("the data plane still serves the removed route")
		}
		return nil
	}
	switch {
	case seen == nil:
		return fmt.Errorf("the data plane does not have the route")
	case seen.Generation > route.Generation:
		return sdk.Conflict("the data plane has generation %d, which is newer than %d", seen.Generation, route.Generation)
	case seen.Generation < route.Generation:
		return fmt.Errorf("the data plane still has generation %d of the route", seen.Generation)
	case !seen.Listening:
		return fmt.Errorf("the data plane does not listen on %s", route.Spec.Listen)
	}
	return poolsDiffer(route.Pools, seen.Pools)
}

// poolsDiffer compares the endpoints, and which pools get requests. Weights are compared only as zero or not zero,
// because data planes use different units.
func poolsDiffer(want []core.Pool, have []sdk.PoolObservation) error {
	byRevision := make(map[int]*sdk.PoolObservation, len(have))
	for i := range have {
		byRevision[have[i].Revision] = &have[i]
	}
	for i := range want {
		w := &want[i]
		h, ok := byRevision[w.Revision]
		if !ok {
			if len(w.Endpoints) == 0 {
				continue
			}
			return fmt.Errorf("the data plane has no pool of revision %d", w.Revision)
		}
		delete(byRevision, w.Revision)
		if (w.Weight > 0) != (h.Weight > 0) || w.Preview != h.Preview {
			return fmt.Errorf("the data plane has revision %d with weight %d, preview %t; wanted are weight %d, preview %t",
				w.Revision, h.Weight, h.Preview, w.Weight, w.Preview)
		}
		if !maps.Equal(wantedEndpoints(w), observedEndpoints(h)) {
			return fmt.Errorf("the data plane has other endpoints of revision %d than wanted", w.Revision)
		}
	}
	for revision, h := range byRevision {
		if len(h.Endpoints) > 0 {
			return fmt.Errorf("the data plane has a pool of revision %d that is not wanted", revision)
		}
	}
	return nil
}

func wantedEndpoints(p *core.Pool) map[string]string {
	out := make(map[string]string, len(p.Endpoints))
	for _, e := range p.Endpoints {
		out[e.Instance] = e.Address
	}
	return out
}

func observedEndpoints(p *sdk.PoolObservation) map[string]string {
	out := make(map[string]string, len(p.Endpoints))
	for _, e := range p.Endpoints {
		if e.State != sdk.EndpointDraining {
			out[e.ID] = e.Address
		}
	}
	return out
}
