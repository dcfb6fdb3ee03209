package features_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// renamed declares the service old without its route, and the service new with a route at the same address.
func renamed(route string) (old, next core.Declared) {
	old, next = version("old", 1, 1), version("new", 1, 1)
	old.Spec.Routes, next.Spec.Routes[0].Name = nil, route
	return old, next
}

// served waits for a condition. All the time, exactly one route must have the address of "old", with its id in the data
// planes and an endpoint.
func (w *world) served(what string, is func(v *state.View, route *core.Route) bool) {
	w.t.Helper()
	address := version("old", 1, 1).Spec.Routes[0]
	w.until(what, func(v *state.View) bool {
		var found []core.Route
		for _, route := range state.Routes.All(v) {
			if route.Spec.HasAddressOf(&address) {
				found = append(found, route)
			}
		}
		serves := func(p core.Pool) bool { return p.Weight > 0 && len(p.Endpoints) > 0 }
		if len(found) != 1 || found[0].DataPlaneID() != "old" || !slices.ContainsFunc(found[0].Pools, serves) {
			w.t.Fatalf("before %s, the address has the routes %+v", what, found)
		}
		return is(v, &found[0])
	})
}

// servedBy waits until a service has the address and a rollout has reached a phase.
func (w *world) servedBy(service, rollout string, phase core.RolloutPhase) {
	w.t.Helper()
	w.served(service+" has the address", func(v *state.View, route *core.Route) bool {
		r, _ := state.Rollouts.Get(v, rollout)
		return route.Service == service && r.Phase == phase
	})
}

func TestAddressIsHandedOver(t *testing.T) {
	for name, story := range map[string]func(w *world){
		"with the name of the route": func(w *world) {
			old, next := renamed("old")
			w.apply(old, next)
			w.servedBy("new", "old/2", core.RolloutSucceeded)
		},
		"to a route whose name is free again afterwards": func(w *world) {
			old, next := renamed("front")
			next.Spec.Rollout.Smoke = []core.SmokeCheck{{Route: "front", Path: "/"}}
			warnings := strings.Join(w.apply(old, next).Plan.Services[0].Warnings, "\n")
			if !strings.Contains(warnings, "takes the requests for all hosts on :8003 from service old") ||
				!strings.Contains(warnings, "smoke checks") {
				w.t.Errorf("the plan warns: %s", warnings)
			}
			w.servedBy("new", "old/2", core.RolloutSucceeded)
			other := version("another", 1, 1)
			other.Spec.Routes[0].Name = "old"
			w.apply(other)
			w.rest("another", 1, 1)
			if route, _ := state.Routes.Get(w.state.View(), "old"); route.DataPlaneID() == "old" {
				w.t.Error("two routes have one id in the data planes")
			}
		},
		"by a service that stops, and is first by name": func(w *world) {
			old, next := renamed("front")
			old.Count, next.Name = 0, "younger"
			w.apply(old, next)
			w.servedBy("younger", "old/2", core.RolloutSucceeded)
		},
		"inside an environment": func(w *world) {
			old, next := renamed("front")
			set := core.Set{
				Services:     []core.Declared{old, next},
				Environments: []core.DeclaredEnvironment{{Name: "both", Services: []string{"new", "old"}}},
			}
			_, err := w.ops.Apply(w.ctx, ann(), set, nil)
			w.must(err)
			w.servedBy("new", "old/2", core.RolloutSucceeded)
		},
		"not to a service that does not start": func(w *world) {
			w.set(func() { w.bad["new-1.tar.gz"] = true })
			old, next := renamed("front")
			w.apply(old, next)
			w.servedBy("old", "old/2", core.RolloutFailed)
		},
		"not after an abort": func(w *world) {
			old, next := renamed("front")
			w.apply(old, next)
			_, err := w.ops.Abort(w.ctx, ann(), "old/2")
			w.must(err)
			w.servedBy("old", "new/1", core.RolloutFailed)
		},
		"and back if the new service fails in its bake": func(w *world) {
			old, next := renamed("front")
			next.Spec.Rollout.Bake = core.Duration(time.Minute)
			w.apply(old, next)
			w.servedBy("new", "new/1", core.RolloutBaking)
			w.set(func() { w.bad["new-1.tar.gz"] = true })
			w.servedBy("old", "old/2", core.RolloutFailed)
		},
		"to another route of the service, and back": func(w *world) {
			d := version("old", 2, 1)
			d.Spec.Routes[0].Name = "front"
			w.apply(d)
			w.servedBy("old", "old/2", core.RolloutRetiring)
			if v := w.state.View(); state.Routes.Seq(v, "front") == 0 || state.Routes.Seq(v, "old") != 0 {
				w.t.Error("the route has its old name")
			}
			_, err := w.ops.Rollback(w.ctx, ann(), "old", 0)
			w.must(err)
			w.served("the rollback", func(_ *state.View, route *core.Route) bool { return route.Name == "old" })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.apply(version("old", 1, 1))
				w.rest("old", 1, 1)
				story(w)
			})
		})
	}
}

// I5: no target reports the requests of the old service any more, so its instances stay until the drain deadline.
func TestInstancesDrainAfterAHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(version("old", 1, 1))
		w.rest("old", 1, 1)
		old, next := renamed("front")
		w.apply(old, next)
		w.servedBy("new", "old/2", core.RolloutSucceeded)
		<-time.After(10 * time.Second)
		draining := 0
		for _, inst := range state.Instances.By(w.state.View(), state.ByService, "old") {
			if inst.Desired == core.DesiredDrain {
				draining++
			}
		}
		if draining != 1 {
			t.Errorf("%d instances drain", draining)
		}
		w.rest("old", 2, 1)
	})
}
