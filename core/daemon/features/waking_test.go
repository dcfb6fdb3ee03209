package features_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// ask makes customers wait at the route of the shop, or removes them.
func (w *world) ask(asks bool) { w.set(func() { w.asks, w.since = asks, time.Now().UTC() }) }

// asleep waits until the shop has no instance, and its route is held.
func (w *world) asleep(revision int) {
	w.t.Helper()
	w.rest("shop", revision, 0)
	w.until("the route is held", func(v *state.View) bool {
		route, _ := state.Routes.Get(v, "shop")
		return route.Hold != nil && !route.Removed
	})
}

// awake waits until an instance of the first revision serves and the route is not held. It returns the duration.
func (w *world) awake() time.Duration {
	w.t.Helper()
	begun := time.Now()
	w.until("an instance serves who waits", func(v *state.View) bool {
		route, _ := state.Routes.Get(v, "shop")
		for _, p := range route.Pools {
			if p.Revision == 1 && p.Weight > 0 && len(p.Endpoints) > 0 && route.Hold == nil {
				return true
			}
		}
		return false
	})
	return time.Since(begun)
}

// empties is version n of a shop that scales to zero.
func empties(n int) core.Declared {
	d := scaled(n, 0, 10)
	d.Scale.Targets[0] = core.ScaleTarget{
		Name: "requests", Measured: core.Measured{Measure: core.MeasureRequests}, Value: target,
	}
	d.Scale.In = core.ScalePace{
		Window: core.Duration(time.Minute), Most: []core.Bound{"100%"}, Every: core.Duration(15 * time.Second),
	}
	return d
}

func TestFirstRequestWakesTheService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		c := customersOf(w, 0)
		change := c.scales()
		w.apply(empties(1))
		w.awake() // it has been verified
		w.asleep(1)
		for range 3 {
			w.ask(true)
			if took := w.awake(); took > 3*time.Second {
				t.Errorf("the first request waited for %s", took)
			}
			w.ask(false)
			woken := time.Now()
			w.asleep(1)
			if stayed := time.Since(woken); stayed < 50*time.Second {
				t.Errorf("the instance went after %s, within the window", stayed)
			}
		}
		d, _ := state.Decisions.Get(w.state.View(), "shop")
		if d.Start <= 0 {
			t.Errorf("it is not known how long instances take to start: %+v", d)
		}

		w.ask(true)
		change() // the next leader finds who waits
		w.awake()
		d, _ = state.Decisions.Get(w.state.View(), "shop")
		if want := "0 instances: a request waits for the first one, 1 is made at once"; !strings.HasPrefix(d.Text, want) {
			t.Errorf("%q, want %q", d.Text, want)
		}
	})
}

// While the service is scaled to zero, a new revision is verified by one instance, and so is the revision of a
// rollback.
func TestRolloutOfAnEmptyService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		customersOf(w, 0).scales()
		w.apply(empties(1))
		w.asleep(1)
		made := func() int {
			w.mu.Lock()
			defer w.mu.Unlock()
			return len(w.made)
		}

		before := made()
		if p := w.planned(empties(2)); p.Count != 1 || p.Creates != 1 {
			t.Errorf("the plan has %+v", p)
		}
		w.apply(empties(2))
		w.phase("shop/2", core.RolloutSucceeded)
		if made() != before+1 {
			t.Errorf("%d instances were made for the rollout", made()-before)
		}
		w.asleep(2)

		before = made()
		_, err := w.ops.Rollback(w.ctx, ann(), "shop", 0)
		w.must(err)
		w.asleep(1)
		if made() != before+1 {
			t.Errorf("%d instances were made for the rollback", made()-before)
		}

		// Who comes while a bad revision is tried gets an answer of the good one.
		w.set(func() { w.bad["shop-3.tar.gz"] = true })
		w.apply(empties(3))
		w.ask(true)
		if took := w.awake(); took > 3*time.Second {
			t.Errorf("the first request waited for %s", took)
		}
		w.ask(false)
		w.phase("shop/4", core.RolloutFailed)
		w.asleep(1)
	})
}

// Requests do not wait for what cannot come.
func TestRequestsThatWaitInVain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		customersOf(w, 0).scales()
		w.apply(empties(1))
		w.asleep(1)
		held := func(v *state.View) bool {
			route, _ := state.Routes.Get(v, "shop")
			return route.Hold != nil
		}

		_, err := w.scaling.Override(w.ctx, ann().WithVerb(core.VerbServiceScaleOverride), "shop", nil, time.Hour)
		w.must(err)
		w.until("the route is not held while people keep it empty", func(v *state.View) bool { return !held(v) })
		_, err = w.scaling.Resume(w.ctx, ann(), "shop")
		w.must(err)
		w.until("the route is held again", held)

		w.set(func() { w.failing["shop-1.tar.gz"] = &core.Failure{Message: "exited with status 1"} })
		w.ask(true)
		w.until("requests are refused while nothing is tried", func(v *state.View) bool { return !held(v) })
		if why := planning.Waiting(w.state.View(), "shop", time.Now()); !strings.Contains(why, "exited with status 1") {
			t.Errorf("the status is %q", why)
		}
		w.set(func() { delete(w.failing, "shop-1.tar.gz") })
		w.awake()
		w.ask(false)
		w.asleep(1)

		healthy := func(is bool) {
			w.update("agent:n1", func(tx *state.Tx) {
				node, _ := state.Nodes.Get(tx, "n1")
				node.Targets = slices.Clone(node.Targets)
				for i := range node.Targets {
					if t := &node.Targets[i]; t.Kind == core.DriverCompute {
						t.Healthy, t.Reason = is, "out of order"
					}
				}
				state.Nodes.Put(tx, "n1", node)
			})
		}
		healthy(false)
		w.ask(true)
		w.until("requests are refused while no node has room for an instance", func(v *state.View) bool { return !held(v) })
		if why := planning.Waiting(w.state.View(), "shop", time.Now()); !strings.Contains(why, "out of order") {
			t.Errorf("the status is %q", why)
		}
		healthy(true)
		w.awake()
	})
}
