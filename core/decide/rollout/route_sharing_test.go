package rollout_test

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/decide/routeset"
	"github.com/instarhq/instar/e2e/lib/randomroutes"
)

// routeChange is a rollout between two sets of routes, with a data plane that applies them in any permitted order.
type routeChange struct {
	*world
	t           *testing.T
	seed        uint64
	random      *rand.Rand
	sets        map[int]randomroutes.Set // by revision
	previewHost string
	plane       map[string]core.Route // by id
}

func TestRoutesKeepGuardsAndRequests(t *testing.T) {
	strategies := []core.Strategy{core.StrategyBlueGreen, core.StrategyCanary, core.StrategyRolling}
	for seed := range uint64(200) {
		c := &routeChange{
			world: newWorld(), t: t, seed: seed, random: rand.New(rand.NewPCG(seed, 0)),
			sets: map[int]randomroutes.Set{}, plane: map[string]core.Route{},
		}
		if seed%2 == 0 {
			c.previewHost = "next.shop.example"
		}

		for revision := 1; revision <= 2; revision++ {
			c.sets[revision] = c.sets[revision-1].Next(c.random, c.previewHost != "")
			s := specOf()
			s.Rollout.MaxSurge, s.Rollout.MaxUnavailable = "1", "0"
			s.Routes, s.Rollout.Strategy = c.sets[revision].Routes(), strategies[seed%3]
			if s.Rollout.Strategy == core.StrategyCanary {
				s.Rollout.Canary = []core.CanaryStep{{Weight: 10, Pause: core.Duration(time.Minute)}}
			}
			c.specs[revision] = s
			must(t, c.apply(revision, 2))
			c.finish(c.random.IntN(30))
		}
	}
}

// finish runs a rollout to its end. A second rollout is aborted at a step, if it has that many.
func (c *routeChange) finish(abortAt int) {
	for step := range 200 {
		if step == abortAt && len(c.sets) > 1 && c.rollout().Phase <= core.RolloutBaking {
			r := c.rollout()
			r.AbortAsked = "aborted"
			c.rollouts[r.Number] = r
		}

		v := c.view()
		v.PreviewHost, v.Handover = c.previewHost, &rollout.Handover{PlaneIDs: map[string]bool{}}
		for _, route := range c.routes {
			v.Handover.PlaneIDs[route.PlaneID] = true
		}
		d := rollout.Plan(v, c.now)
		c.write(d, 99)
		c.applyRoutes()

		switch {
		case c.runAgents() || !d.Empty():
		case c.rollout().Phase.Over():
			return
		default:
			c.now = d.Wake
		}
	}
	c.fail("the rollout does not end")
}

func (c *routeChange) fail(what ...string) {
	c.t.Fatalf("seed %d, %s: %s\nfrom %+v\nto   %+v", c.seed, c.rollout().Phase, what, c.sets[1], c.sets[2])
}

func (c *routeChange) applyRoutes() {
	var all []core.Route
	for _, name := range slices.Sorted(maps.Keys(c.routes)) {
		all = append(all, c.routes[name])
	}
	isPending := func(r *core.Route) bool { return c.plane[r.DataPlaneID()].Generation != r.Generation }
	isAbsent := func(r *core.Route) bool {
		return c.plane[r.DataPlaneID()].Name == "" || c.plane[r.DataPlaneID()].Removed
	}

	for range all {
		for _, i := range c.random.Perm(len(all)) {
			route, isAwaited := &all[i], isAbsent
			if route.Removed {
				isAwaited = isPending
			}
			if isPending(route) && !slices.ContainsFunc(routeset.Prerequisites(route, all), isAwaited) {
				c.plane[route.DataPlaneID()] = *route
				c.checkRequests()
			}
		}
	}
	if slices.ContainsFunc(all, func(r core.Route) bool { return isPending(&r) }) {
		c.fail("routes wait for each other")
	}
}

func (c *routeChange) checkRequests() {
	var specs []core.RouteSpec
	var pools [][]core.Pool
	for _, route := range c.plane {
		if route.Removed {
			continue
		}
		if slices.ContainsFunc(specs, func(s core.RouteSpec) bool { return s.Conflict(&route.Spec) != "" }) {
			c.fail("two routes have the address of", route.Name)
		}
		specs, pools = append(specs, route.Spec), append(pools, route.Pools)
	}

	for _, host := range append([]string{"next.shop.example"}, randomroutes.Hosts...) {
		for _, path := range randomroutes.Paths {
			for _, client := range []string{randomroutes.Office, "stranger"} {
				var reached []core.Pool
				if status, i := randomroutes.Answer(specs, client, host, path); status == 200 {
					reached = pools[i]
				}
				c.checkRequest(client, host, path, reached)
			}
		}
	}
}

func (c *routeChange) checkRequest(client, host, path string, reached []core.Pool) {
	var weights [3]int
	for _, pool := range reached {
		weights[pool.Revision] = pool.Weight * min(1, len(pool.Endpoints))
		if client != randomroutes.Office && (pool.Weight > 0 || pool.Preview) && c.sets[pool.Revision].Guards(host, path) {
			c.fail("a stranger reaches", host, path)
		}
	}

	if host == c.previewHost || c.sets[1].Status(client, host, path) != 200 {
		return
	}
	if weights[1]+weights[2] == 0 && c.sets[2].Status(client, host, path) == 200 {
		c.fail("not served:", client, host, path)
	}
	if c.rollout().Phase < core.RolloutSwitching && 9*weights[2] > weights[1] {
		c.fail("the new revision gets more than its share of", host, path)
	}
}
