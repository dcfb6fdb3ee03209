package features_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// openMarket applies the services as the environment market, and waits until they serve.
func (w *world) openMarket(services []core.Declared) {
	w.t.Helper()
	_, err := w.ops.Apply(w.ctx, ann(),
		core.Set{Services: services, Environments: []core.DeclaredEnvironment{{Name: "market", Services: market}}}, nil)
	w.must(err)
	w.serves(1, 1, 1)
}

// A service cannot wait until another one of its environment has traffic, because both switch together.
func TestDependenciesInAnEnvironment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		services := versions(1, 1, 1)
		services[0].Spec.DependsOn, services[2].Spec.DependsOn = []string{"search"}, []string{"api"}
		newWorld(t).openMarket(services)
	})
}

// An outside service would wait for the environment, and the environment for it.
func TestDependencyThroughAnOutsideService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		services := append(versions(1, 1, 1), calling("cache", 1))
		services[2].Spec.DependsOn, services[3].Spec.DependsOn = []string{"cache"}, []string{"api"}
		set := core.Set{Services: services, Environments: []core.DeclaredEnvironment{{Name: "market", Services: market}}}
		if _, err := w.ops.Apply(w.ctx, ann(), set, nil); err == nil ||
			!strings.Contains(err.Error(), `waits for service "cache", which waits for service "api"`) {
			t.Fatalf("the apply returns %v", err)
		}
		w.openMarket(versions(1, 1, 1))
		_, err := w.ops.Apply(w.ctx, ann(), set, nil) // the environment serves now
		w.must(err)
		w.rest("cache", 1, services[3].Count)
	})
}

func TestCopyLeavesNoData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.openMarket(versions(1, 1, 1))
		_, err := w.ops.CopyEnvironment(w.ctx, ann(), "market", core.EnvironmentCopy{As: "review"})
		w.must(err)
		w.rest("review-web", 1, 1)
		_, err = w.state.Update(w.ctx, core.Meta{Principal: "test", Verb: "test.put"}, func(tx *state.Tx) error {
			copied, _ := state.Environments.Get(tx, "review")
			for _, v := range []core.Volume{
				{Service: "web", Name: "data", Created: copied.Created},
				{Service: "review-web", Name: "data", Created: copied.Created},
				{Service: "review-web", Name: "older"},
			} {
				v.Format, v.Number = core.Format, 1
				state.Volumes.Put(tx, v.ID(), v)
			}
			state.Secrets.Put(tx, "db", core.Secret{Format: core.Format, Name: "db", Services: []string{"review-web", "web"}})
			return nil
		})
		w.must(err)
		for _, name := range []string{"review", "market"} {
			_, err = w.ops.RemoveEnvironment(w.ctx, ann().WithVerb(core.VerbEnvironmentRemove), name, true)
			w.must(err)
		}
		w.until("both are removed", func(v *state.View) bool { return state.Environments.Seq(v, "market") == 0 })
		for id, volume := range state.Volumes.All(w.state.View()) {
			if volume.Exists() == (id == "review-web/data") {
				t.Errorf("volume %s exists: %t", id, volume.Exists())
			}
		}
		if secret, _ := state.Secrets.Get(w.state.View(), "db"); !slices.Equal(secret.Services, []string{"web"}) {
			t.Errorf("the secret is for %v", secret.Services)
		}
	})
}

// The owner of an environment may remove a copy of it, although the services that stay get new revisions.
func TestOwnerRemovesACopyAndLeavesItsServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.openMarket(versions(1, 1, 1))
		_, err := w.ops.CopyEnvironment(w.ctx, ann(), "market", core.EnvironmentCopy{As: "review"})
		w.must(err)
		for _, name := range market {
			w.rest("review-"+name, 1, 1)
		}
		remove := func(services ...string) (core.Applied, error) {
			caller := identity.Caller{Principal: "token:ci", Role: core.AccessDeployer, Services: services}
			meta := core.VerbEnvironmentRemove.By(caller.Principal, "")
			return w.ops.RemoveEnvironment(identity.WithCaller(w.ctx, caller), meta, "review", false)
		}
		if _, err := remove("api", "search"); core.CodeOf(err) != core.CodeDenied {
			t.Errorf("the owner of a part gets %v", err)
		}
		applied, err := remove(market...)
		w.must(err)
		if want := []string{"review-api/2", "review-web/2"}; !slices.Equal(applied.Rollouts, want) {
			t.Errorf("the removal begins %v, want %v", applied.Rollouts, want)
		}
	})
}

func TestServiceLeavesItsEnvironment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.openMarket(versions(1, 1, 1))
		_, err := w.ops.Apply(w.ctx, ann(),
			core.Set{Environments: []core.DeclaredEnvironment{{Name: "market", Services: []string{"api", "search"}}}}, nil)
		w.must(err)
		w.until("web calls the revision of api that serves", func(v *state.View) bool { return pin(v, "web", "api") == 0 })
	})
}

func TestCopyReplacesNoOtherService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.openMarket(versions(1, 1, 1))
		w.apply(calling("old-api", 1))
		if _, err := w.ops.CopyEnvironment(w.ctx, ann(), "market", core.EnvironmentCopy{As: "old"}); !core.IsConflict(err) {
			t.Errorf("error %v, want a conflict", err)
		}
	})
}

// A service that has scaled to zero gets an instance when it must call a new revision, because the new revisions of its
// callers need it.
func TestIdleServiceInAnEnvironment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.openMarket(versions(1, 1, 1))
		api := calling("api", 1, "search")
		api.Scale = empties(1).Scale
		w.apply(api)
		w.update("test", func(tx *state.Tx) {
			svc, _ := state.Services.Get(tx, "api")
			svc.Count = 0
			state.Services.Put(tx, "api", svc)
		})
		w.rest("api", 1, 0)
		if p := w.apply(calling("search", 2)).Plan.Services[0]; p.Service != "api" || p.Count != 1 || p.Creates != 1 {
			t.Errorf("the plan has %+v", p)
		}
	})
}

func TestCanaryInsideOfAnEnvironment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.openMarket(versions(1, 1, 1))
		services := versions(2, 1, 1)
		services[0].Spec.Routes, services[0].Spec.Rollout.Strategy = nil, core.StrategyCanary
		for _, c := range []struct {
			entrance core.Strategy
			warnings int
		}{{core.StrategyBlueGreen, 1}, {core.StrategyCanary, 0}} {
			services[2].Spec.Rollout.Strategy = c.entrance
			plan, err := w.ops.Plan(w.ctx, ann(), core.Set{Services: services})
			w.must(err)
			if got := plan.Services[0].Warnings; len(got) != c.warnings {
				t.Errorf("behind the strategy %s the warnings are %q", c.entrance, got)
			}
		}
	})
}
