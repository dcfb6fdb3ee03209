package features_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/backup/checkpoint"
	"github.com/instarhq/instar/core/state"
)

// scaled is version n of a shop with automatic scaling.
func scaled(n, least, most int) core.Declared {
	d := version("shop", n, 1)
	d.KeepCount = true
	d.Scale = &core.ScaleSpec{
		Min: least, Max: most,
		Targets: []core.ScaleTarget{{Name: "cpu", Measured: core.Measured{Measure: core.MeasureCPU}, Value: 0.7}},
	}
	return d
}

// reach has the automatic scaling of the shop come to a count.
func (w *world) reach(count int) {
	w.t.Helper()
	v := w.state.View()
	svc, _ := state.Services.Get(v, "shop")
	w.must(w.scaling.Autoscale(w.ctx, core.ScaleDecision{
		Format: core.Format, Service: "shop", At: time.Now(), Mode: core.ScaleActs, From: svc.Count, To: count,
		Text: "load", Basis: &core.ScaleBasis{},
	},
		state.Scalings.Seq(v, "shop")))
}

func (w *world) count() int {
	svc, _ := state.Services.Get(w.state.View(), "shop")
	return svc.Count
}

// The count of automatic scaling stays after every apply, by any client.
func TestApplyKeepsAScaledCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(scaled(1, 2, 10))
		w.rest("shop", 1, 2)
		w.reach(6)
		w.rest("shop", 1, 6)

		old := version("shop", 1, 3) // of a client that does not know of scaling, and sends a count always
		p := w.planned(old)
		if p.Action != core.ActionNone || p.Count != 6 || len(p.Warnings) != 1 ||
			!strings.Contains(p.Warnings[0], "the count of 3 is ignored") {
			t.Errorf("the plan of an older client: %+v", p)
		}
		w.apply(old)
		if got := w.count(); got != 6 {
			t.Errorf("an older client has set the count to %d", got)
		}

		next := version("shop", 2, 3)
		w.apply(next)
		w.phase("shop/2", core.RolloutRetiring)
		if got := w.count(); got != 6 {
			t.Errorf("a rollout has set the count to %d", got)
		}
		if _, there := state.Scalings.Get(w.state.View(), "shop"); !there {
			t.Error("an older client has ended automatic scaling")
		}
	})
}

// A changed scale block is a change without a new revision, and replaces no instance.
func TestScalingIsTunedWithoutARevision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(scaled(1, 2, 10))
		w.rest("shop", 1, 2)
		w.reach(6)
		w.rest("shop", 1, 6)
		before := w.instances()

		p := w.planned(scaled(1, 2, 40))
		if p.Action != core.ActionScale || p.To != 1 || p.Count != 6 || len(p.Diff) != 1 ||
			p.Diff[0] != (core.Diff{Path: "scale.max", Old: "10", New: "40"}) {
			t.Errorf("got %+v", p)
		}
		w.apply(scaled(1, 2, 40))
		w.apply(scaled(1, 2, 4)) // the limits are effective immediately
		w.rest("shop", 1, 4)
		if state.Revisions.Seq(w.state.View(), "shop/2") != 0 {
			t.Error("there is another revision")
		}
		for _, id := range w.instances() {
			if !strings.Contains(strings.Join(before, " "), id) {
				t.Errorf("%s is new", id)
			}
		}

		observed := scaled(1, 5, 8)
		observed.Scale.Mode = core.ScaleObserves
		w.apply(observed)
		if got := w.count(); got != 4 {
			t.Errorf("a declaration that only observes has set the count to %d", got)
		}

		ended := version("shop", 1, 1)
		ended.KeepCount, ended.NoScale = true, true
		if p := w.planned(ended); p.Action != core.ActionScale || p.Count != 4 || len(p.Diff) == 0 || p.Diff[0].New != "" {
			t.Errorf("the plan of its end: %+v", p)
		}
		w.apply(ended)
		if _, there := state.Scalings.Get(w.state.View(), "shop"); there || w.count() != 4 {
			t.Errorf("scaling continues, or the count is %d", w.count())
		}
		if p := w.planned(ended); p.Action != core.ActionNone {
			t.Errorf("once more: %+v", p)
		}
	})
}

// Automatic scaling between plan and apply is not a conflict.
func TestScalingBetweenPlanAndApply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(scaled(1, 2, 10))
		w.rest("shop", 1, 2)
		seq := w.planned(scaled(2, 2, 10)).Seq
		w.reach(5)
		_, err := w.ops.Apply(w.ctx, ann(), core.Set{Services: []core.Declared{scaled(2, 2, 10)}},
			map[string]uint64{"shop": seq})
		w.must(err)
		w.phase("shop/2", core.RolloutRetiring)
		if got := w.count(); got != 5 {
			t.Errorf("the count is %d", got)
		}
	})
}

// A return to a checkpoint brings the declaration back, and keeps the count that the load of now needs.
func TestReturnBringsScalingBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(version("shop", 1, 3))
		w.rest("shop", 1, 3)
		fixed := w.state.View().Seq()
		w.apply(scaled(1, 2, 10))
		w.reach(8)
		w.rest("shop", 1, 8)
		moving := w.state.View().Seq()
		w.apply(scaled(1, 1, 20))
		w.reach(15)

		_, err := w.checkpoints.Return(w.ctx, ann().WithVerb(core.VerbCheckpointRestore), core.Point{Seq: moving},
			checkpoint.ReturnOptions{})
		w.must(err)
		s, _ := state.Scalings.Get(w.state.View(), "shop")
		if w.count() != 10 || s.Spec.Min != 2 || s.Spec.Max != 10 {
			t.Errorf("%d instances, %+v", w.count(), s.Spec)
		}
		_, err = w.ops.Delete(w.ctx, ann(), "shop")
		w.must(err)
		w.until("it is gone", func(v *state.View) bool { return state.Services.Seq(v, "shop") == 0 })
		_, err = w.checkpoints.Return(w.ctx, ann().WithVerb(core.VerbCheckpointRestore), core.Point{Seq: moving},
			checkpoint.ReturnOptions{})
		w.must(err)
		if _, there := state.Scalings.Get(w.state.View(), "shop"); !there || w.count() != 8 {
			t.Errorf("a service that comes back has %d instances, scaling %v", w.count(), there)
		}
		_, err = w.checkpoints.Return(w.ctx, ann().WithVerb(core.VerbCheckpointRestore), core.Point{Seq: fixed},
			checkpoint.ReturnOptions{})
		w.must(err)
		if _, there := state.Scalings.Get(w.state.View(), "shop"); there || w.count() != 3 {
			t.Errorf("back to before it scaled: %d instances, scaling %v", w.count(), there)
		}
	})
}

func TestEmptyServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		set := func(change func(*core.Declared)) error {
			d := scaled(1, 0, 10)
			change(&d)
			_, err := w.ops.Plan(w.ctx, core.Meta{}, core.Set{Services: []core.Declared{d}})
			return err
		}
		w.must(set(func(*core.Declared) {}))
		w.update("agent:n1", func(tx *state.Tx) { // a node whose driver is of another version
			state.Drivers.Put(tx, core.DriverID("n2", core.DriverTraffic, "proxy"), core.Driver{
				Format: core.Format, Node: "n2", Kind: core.DriverTraffic, Name: "proxy", Version: "0.1.0",
			})
		})
		if err := set(func(*core.Declared) {}); err == nil ||
			!strings.Contains(err.Error(), `requests of route "shop" must wait, and the traffic driver proxy cannot hold them`) {
			t.Errorf("with a driver that cannot hold requests: %v", err)
		}
		withoutRoute := func(d *core.Declared) { d.Spec.Routes, d.Spec.Rollout.Smoke = nil, nil }
		if err := set(withoutRoute); err == nil || !strings.Contains(err.Error(), "has no measurements") {
			t.Errorf("without a query: %v", err)
		}
		w.must(set(func(d *core.Declared) {
			withoutRoute(d)
			d.Scale.Targets[0].Measured = core.Measured{Measure: core.MeasureQuery, Query: "sum(jobs)"}
		}))
	})
}
