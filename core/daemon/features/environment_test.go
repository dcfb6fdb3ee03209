package features_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/e2e/soak"
)

// market is an environment: web calls api, api calls search, and each has a route.
var market = []string{"api", "search", "web"}

// calling is version with calls of other services.
func calling(name string, v int, services ...string) core.Declared {
	d := version(name, v, 2)
	d.Spec.Routes[0].Host = name + ".example"
	for _, service := range services {
		if d.Spec.Env == nil {
			d.Spec.Env = map[string]string{}
		}
		d.Spec.Env[strings.ToUpper(service)] = "${service." + service + ".address}"
		d.Spec.Calls = append(d.Spec.Calls, core.Call{Service: service})
	}
	return d
}

// versions declares the market with the given versions.
func versions(api, search, web int) []core.Declared {
	return []core.Declared{calling("api", api, "search"), calling("search", search), calling("web", web, "api")}
}

// active returns the revisions that have the traffic, by service.
func active(v *state.View) (out []int) {
	for _, name := range market {
		svc, _ := state.Services.Get(v, name)
		out = append(out, svc.Active)
	}
	return out
}

// pin returns the revision of a service that the serving revision of another one calls.
func pin(v *state.View, caller, service string) int {
	svc, _ := state.Services.Get(v, caller)
	rev, _ := state.Revisions.Get(v, core.RevisionID(caller, svc.Active))
	return rev.Spec.Pin(service)
}

// together waits for a condition. The services must call each other's serving revisions all the time.
func (w *world) together(what string, is func(v *state.View) bool) {
	w.t.Helper()
	w.until(what, func(v *state.View) bool {
		now := active(v)
		if api, search := pin(v, "web", "api"), pin(v, "api", "search"); now[2] != 0 && api != now[0] ||
			now[0] != 0 && search != now[1] {
			w.t.Fatalf("revisions %v of %v serve, and web calls revision %d of api, api revision %d of search",
				now, market, api, search)
		}
		return is(v)
	})
}

// serves waits until the given revisions serve, and nothing else runs.
func (w *world) serves(api, search, web int) {
	w.t.Helper()
	want := []int{api, search, web}
	w.together("the revisions "+strings.Join(market, ", "), func(v *state.View) bool {
		return slices.Equal(active(v), want)
	})
	for i, name := range market {
		w.rest(name, want[i], 2)
	}
}

// environmentStory is what happens to an environment: a first deploy, one in which only one service is declared anew,
// one that fails, one that rolls back in its bake, a rollback by an operator, and the end.
func environmentStory(w *world) string {
	_, err := w.ops.Apply(w.ctx, ann(), core.Set{
		Services: versions(1, 1, 1), Environments: []core.DeclaredEnvironment{{Name: "market", Services: market}},
	}, nil)
	w.must(err)
	w.serves(1, 1, 1)

	applied := w.apply(calling("search", 2))
	if want := []string{"api/2", "search/2", "web/2"}; !slices.Equal(applied.Rollouts, want) {
		w.t.Errorf("a change of search begins %v, want %v", applied.Rollouts, want)
	}
	w.serves(2, 2, 2)

	w.set(func() { w.failing["api-3.tar.gz"] = &core.Failure{Message: "no such command", Permanent: true} })
	w.apply(versions(3, 2, 3)...)
	w.together("api and web have failed", func(v *state.View) bool {
		api, _ := state.Rollouts.Get(v, "api/3")
		web, _ := state.Rollouts.Get(v, "web/3")
		return api.Phase == core.RolloutFailed && web.Phase == core.RolloutFailed
	})
	w.serves(2, 2, 2)

	w.apply(versions(4, 4, 4)...)
	w.together("in the bake", func(v *state.View) bool {
		r, _ := state.Rollouts.Get(v, "search/3")
		return r.Phase == core.RolloutBaking
	})
	w.set(func() { w.bad["search-4.tar.gz"] = true })
	w.serves(2, 2, 2)
	w.set(func() { clear(w.bad) })

	w.apply(versions(5, 5, 5)...)
	w.together("done", func(v *state.View) bool {
		for _, id := range []string{"api/5", "search/4", "web/5"} {
			if r, _ := state.Rollouts.Get(v, id); r.Phase != core.RolloutRetiring {
				return false
			}
		}
		return true
	})
	_, err = w.ops.RollbackEnvironment(w.ctx, ann(), "market")
	w.must(err)
	w.serves(2, 2, 2)

	var told []string
	for id, r := range state.Rollouts.All(w.state.View()) {
		told = append(told, id+" "+r.Phase.String())
	}
	_, err = w.ops.RemoveEnvironment(w.ctx, ann().WithVerb(core.VerbEnvironmentRemove), "market", true)
	w.must(err)
	w.until("nothing left", func(v *state.View) bool {
		for range state.Services.All(v) {
			return false
		}
		return true
	})
	w.orphans()
	return strings.Join(told, ", ")
}

func TestControllerKilledAtEveryTransactionOfEnvironments(t *testing.T) {
	soak.Only(t)
	killedAtEveryTransaction(t, environmentStory)
}

// TestWarmEnvironmentIsBackInOneTransaction rolls back without any help of the leader.
func TestWarmEnvironmentIsBackInOneTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		_, err := w.ops.Apply(w.ctx, ann(), core.Set{
			Services: versions(1, 1, 1), Environments: []core.DeclaredEnvironment{{Name: "market", Services: market}},
		}, nil)
		w.must(err)
		w.serves(1, 1, 1)
		w.apply(versions(2, 2, 2)...)
		w.phase("web/2", core.RolloutRetiring)
		w.phase("api/2", core.RolloutRetiring)
		w.phase("search/2", core.RolloutRetiring)
		applied, err := w.ops.RollbackEnvironment(w.ctx, ann(), "market")
		w.must(err)
		record, err := w.store.Record(w.ctx, applied.Receipt.Seq)
		w.must(err)
		back := 0
		for i := range record.Txn.Ops {
			if svc, ok := state.Services.Decode(&record.Txn.Ops[i]); ok && svc.Active == 1 {
				back++
			}
		}
		if back != 3 {
			t.Errorf("%d of 3 services are back in the transaction of the command", back)
		}
		if _, err := w.ops.Rollback(w.ctx, ann(), "web", 0); err != nil &&
			!strings.Contains(err.Error(), "switches together") {
			t.Errorf("rollback of one service: %v", err)
		}
		again, err := w.ops.RollbackEnvironment(w.ctx, ann(), "market")
		w.must(err)
		if again.Note == "" {
			t.Errorf("a second rollback changes something: %+v", again)
		}
	})
}

// TestCopyOfAnEnvironment makes a copy that ends by itself.
func TestCopyOfAnEnvironment(t *testing.T) {
	soak.Only(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		_, err := w.ops.Apply(w.ctx, ann(), core.Set{
			Services: versions(1, 1, 1), Environments: []core.DeclaredEnvironment{{Name: "market", Services: market}},
		}, nil)
		w.must(err)
		w.serves(1, 1, 1)
		_, err = w.ops.CopyEnvironment(w.ctx, ann(), "market", core.EnvironmentCopy{
			As: "review-42", TTL: core.Duration(3 * time.Hour),
		})
		w.must(err)
		w.rest("review-42-web", 1, 1)
		v := w.state.View()
		rev, _ := state.Revisions.Get(v, "review-42-web/1")
		if got := rev.Spec.Env["API"]; got != "${service.review-42-api.address}" || rev.Spec.Pin("review-42-api") != 1 {
			t.Errorf("the copy of web calls %q: %+v", got, rev.Spec.Calls)
		}
		if r := rev.Spec.Routes[0]; r.Name != "review-42-web" || r.Host != "review-42.web.example" {
			t.Errorf("the route of the copy is %s at %s", r.Name, r.Host)
		}
		w.serves(1, 1, 1)
		if t.Failed() {
			return
		}
		<-time.After(3 * time.Hour)
		w.until("the copy is gone", func(v *state.View) bool {
			return state.Environments.Seq(v, "review-42") == 0 && state.Services.Seq(v, "review-42-web") == 0 &&
				state.Services.Seq(v, "review-42-search") == 0
		})
		w.serves(1, 1, 1)
	})
}
