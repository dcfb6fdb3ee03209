package rollout_test

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

// stopAll ends every instance with its machine.
func (w *world) stopAll() {
	for _, id := range slices.Sorted(maps.Keys(w.instances)) {
		w.report(id, func(s *core.InstanceStatus) { s.Phase, s.Healthy, s.Shutdown = core.InstanceGone, false, true })
	}
}

func TestInstanceThatStopsWithItsMachineDrainsAndHasNotFailed(t *testing.T) {
	w := deployed(t, specOf("web"))
	id := w.live(1)[0]
	w.report(id, func(s *core.InstanceStatus) { s.Shutdown = true })
	w.plan(99)
	if inst := w.instances[id]; inst.Desired != core.DesiredDrain || !strings.HasSuffix(inst.Reason, " shuts down") {
		t.Errorf("it is %s: %s", inst.Desired, inst.Reason)
	}
	w.stopAll()
	w.plan(99)
	if w.service.Backoff != nil || len(w.live(1)) != 3 {
		t.Errorf("%d instances, back-off %+v", len(w.live(1)), w.service.Backoff)
	}
	wantEnd(t, w, 1, 3)
}

// The machines are off for longer than every deadline and pause. The rollout neither fails nor passes, and its step
// begins again.
func TestRolloutOutlastsAShutdown(t *testing.T) {
	rolling := specOf("web")
	rolling.Rollout.Strategy = core.StrategyRolling
	rolling.Rollout.MaxSurge = core.Bound("1")
	canary := canaryOf("web")
	canary.Rollout.Canary = canary.Rollout.Canary[:1]
	for name, c := range map[string]struct {
		spec  *core.Spec
		phase core.RolloutPhase
		lasts time.Duration
	}{
		"provisioning": {specOf("web"), core.RolloutProvisioning, 0},
		"verifying":    {specOf("web"), core.RolloutVerifying, 0},
		"switching":    {specOf("web"), core.RolloutSwitching, 0},
		"baking":       {specOf("web"), core.RolloutBaking, 30 * time.Second},
		"canary":       {canary, core.RolloutCanary, 10 * time.Minute},
		"rolling":      {rolling, core.RolloutSwitching, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := deployed(t, specOf("web"))
			w.specs[2] = c.spec
			must(t, w.apply(2, 3))
			until(t, w, c.phase)
			w.now = w.now.Add(24 * time.Hour)
			w.stopAll()
			w.plan(99)
			if r := w.rollout(); r.Phase != c.phase || r.Suspended == "" {
				t.Fatalf("the rollout is %s, suspended: %q", r.Phase, r.Suspended)
			}
			returned := w.now
			wantEnd(t, w, 2, 3)
			history := w.rollout().History
			next := history[1+slices.IndexFunc(history, func(e core.PhaseEntry) bool { return e.Phase == c.phase })]
			if took := next.At.Sub(returned); took < c.lasts {
				t.Errorf("the step ended %s after the return", took)
			}
		})
	}
}

func TestWhatEndsASuspension(t *testing.T) {
	for name, c := range map[string]struct {
		change    func(*rollout.View)
		suspended bool
		phase     core.RolloutPhase
	}{
		"the return": {func(*rollout.View) {}, false, core.RolloutBaking},
		"not while a node is off": {
			func(v *rollout.View) { v.Shutdown.NoNode = "node n2 is shut down" }, true, core.RolloutBaking,
		},
		"not without its database": {func(v *rollout.View) { v.Shutdown.Lacks = "db" }, true, core.RolloutBaking},
		"an abort": {func(v *rollout.View) {
			v.Shutdown.NoNode, v.Rollout.AbortAsked = "node n2 is shut down", "abort requested by ann"
		}, false, core.RolloutRollingBack},
	} {
		t.Run(name, func(t *testing.T) {
			w := deployed(t, specOf("web"))
			w.specs[2] = specOf("web")
			must(t, w.apply(2, 3))
			until(t, w, core.RolloutBaking)
			v := w.view()
			v.Rollout.Suspended = "node n2 shuts down"
			c.change(&v)
			r := v.Rollout
			if d := rollout.Plan(v, w.now.Add(time.Hour)); d.Rollout != nil {
				r = d.Rollout
			}
			if r.Phase != c.phase || (r.Suspended != "") != c.suspended {
				t.Errorf("the rollout is %s, suspended: %q", r.Phase, r.Suspended)
			}
		})
	}
}

// A rollout is suspended, and its node stays off. It goes on or ends if that helps the customers.
func TestShutdownDelaysNoHelp(t *testing.T) {
	const off = "node n9 is shut down"
	var (
		needsDB  = rollout.Shutdown{Stops: off, Lacks: "db"}
		noNode   = rollout.Shutdown{NoNode: off}
		fromFits = rollout.Shutdown{NoNode: off, FromFits: true}
	)
	all := func(revision int, change func(*world, string)) func(*world) {
		return func(w *world) {
			for _, id := range w.live(revision) {
				change(w, id)
			}
		}
	}
	heal := func(w *world, id string) { w.runs(id); w.healthy(id, true) }
	sicken := func(w *world, id string) { w.healthy(id, false) }
	stop := func(w *world, id string) {
		w.report(id, func(s *core.InstanceStatus) { s.Phase, s.Healthy, s.Shutdown = core.InstanceGone, false, true })
	}
	for name, c := range map[string]struct {
		spec     *core.Spec
		phase    core.RolloutPhase
		happens  []func(*world)
		shutdown rollout.Shutdown
		want     string
	}{
		"a deploy waits for the database": {
			specOf("web"), core.RolloutVerifying, []func(*world){all(2, heal)}, needsDB, "suspended",
		},
		"but not if the old revision is down": {
			specOf("web"), core.RolloutVerifying, []func(*world){all(2, heal), all(1, sicken)}, needsDB, "goes on",
		},
		"nor if it was stopped for the rollout": {
			singleSpec("web"), core.RolloutSwitching, nil, needsDB, "goes on",
		},
		"nor if another service was": {
			specOf("web"), core.RolloutVerifying, nil, rollout.Shutdown{Lacks: "db", Blocks: "db"}, "goes on",
		},
		"a rollback does not wait for the database": {
			specOf("web"), core.RolloutSwitching, []func(*world){func(w *world) {
				r := w.rollout()
				r.Kind = core.RolloutRollback
				w.rollouts[r.Number] = r
			}}, needsDB, "goes on",
		},
		"a failure without the database proves nothing": {
			specOf("web"), core.RolloutBaking, []func(*world){all(2, sicken)}, needsDB, "suspended",
		},
		"a failure beside an instance that stops does": {
			specOf("web"), core.RolloutBaking,
			[]func(*world){all(2, sicken), func(w *world) { stop(w, w.live(2)[0]) }},
			rollout.Shutdown{},
			"ends",
		},
		"no revision has a node": {specOf("web"), core.RolloutBaking, []func(*world){all(2, stop)}, noNode, "suspended"},
		"only the old revision has a node": {
			specOf("web"), core.RolloutBaking, []func(*world){all(2, stop)}, fromFits, "ends",
		},
		"and it still serves": {specOf("web"), core.RolloutProvisioning, nil, fromFits, "suspended"},
		"another service is down for a rollout without a node": {
			specOf("web"), core.RolloutProvisioning, nil, rollout.Shutdown{NoNode: off, Blocks: "db"}, "ends",
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := deployed(t, specOf("web"))
			w.specs[2] = c.spec
			must(t, w.apply(2, map[bool]int{true: 1, false: 3}[c.spec.Single]))
			until(t, w, c.phase)
			for _, happen := range c.happens {
				happen(w)
			}
			v := w.view()
			v.Rollout.Suspended, v.Shutdown = off, c.shutdown
			r := cmp.Or(rollout.Plan(v, w.now).Rollout, v.Rollout)
			got := "goes on"
			if r.Suspended != "" {
				got = "suspended"
			} else if r.LeadsTo() == r.From {
				got = "ends"
			}
			if got != c.want {
				t.Errorf("the rollout %s in phase %s, want: %s", got, r.Phase, c.want)
			}
		})
	}
}
