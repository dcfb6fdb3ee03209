package rollout_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

// singleSpec returns a spec with instances = "single".
func singleSpec(routes ...string) *core.Spec {
	s := specOf(routes...)
	s.Single = true
	s.Rollout.Strategy, s.Rollout.KeepPrevious, s.Rollout.Hold = core.StrategyRecreate, 0, core.Duration(time.Minute)
	return s
}

// isRunning reports whether an instance really runs, which the planner may not know. One on a removed node does not:
// the operator confirms that by removing the node.
func (w *world) isRunning(id string) bool {
	phase := w.statuses[id].Phase
	return phase >= core.InstanceRunning && !phase.Over() && !w.crashed[id] &&
		w.nodes[w.instances[id].Node].State != rollout.NodeRemoved
}

// overlapping names two instances that run at the same time and must not; empty if there are none.
func (w *world) overlapping() string {
	var ids []string
	for _, id := range slices.Sorted(maps.Keys(w.instances)) {
		if w.isRunning(id) {
			ids = append(ids, id)
		}
	}
	for i, a := range ids {
		for _, b := range ids[i+1:] {
			if w.specs[w.instances[a].Revision].Single || w.specs[w.instances[b].Revision].Single {
				return a + " and " + b
			}
		}
	}
	return ""
}

// TestSingleNeverRunsTwice runs a service with instances = "single" against random events. Two instances must never run
// at the same time, and in the end one must serve.
func TestSingleNeverRunsTwice(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		m := &machine{world: newWorld(), t: rt, generation: map[string]uint64{}, phases: map[int]core.RolloutPhase{}}
		m.hosts = append(m.hosts, "n3")
		for n := 1; n <= 5; n++ {
			m.specs[n] = singleSpec("web")
			if n == 5 && rapid.Bool().Draw(rt, "others than single") {
				m.specs[n] = specOf("web")
			}
			if rapid.Bool().Draw(rt, "smoke") {
				m.specs[n].Rollout.Smoke = []core.SmokeCheck{{Route: "web"}}
			}
			m.bad[n] = rapid.IntRange(0, 4).Draw(rt, "bad") == 0
		}
		m.must(m.apply(1, 1))
		act := func(do func(*rapid.T)) func(*rapid.T) {
			return func(t *rapid.T) {
				do(t)
				if both := m.overlapping(); both != "" {
					m.t.Fatalf("%s run at the same time", both)
				}
				m.checkRoutes()
			}
		}
		control := func(t *rapid.T) {
			if m.service == nil {
				m.must(m.apply(rapid.IntRange(1, 5).Draw(t, "revision"), 1))
				return
			}
			before := m.view()
			m.last = rollout.Plan(before, m.now)
			m.checkI5(&before, &m.last)
			m.write(m.last, rapid.SampledFrom([]int{1 << 30, 1 << 30, 1, 0}).Draw(t, "most"))
		}
		rt.Repeat(map[string]func(*rapid.T){
			"control": act(control), "control again": act(control), "control more": act(control),
			"agent": act(m.agent), "agents": act(func(*rapid.T) { m.runAgents() }),
			"agents again": act(func(*rapid.T) { m.runAgents() }),
			"fault":        act(m.fault), "traffic": act(m.traffic), "requests": act(m.requests), "outage": act(m.outage),
			"node": act(m.anyNode), "time": act(m.time), "operator": act(m.singleOperator),
		})
		m.convergeSingle()
	})
}

// singleOperator is operator without the checks for services with several instances.
func (m *machine) singleOperator(t *rapid.T) {
	if m.service == nil {
		return
	}
	v, to := m.view(), rapid.IntRange(1, 5).Draw(t, "to")
	m.service.Revisions = 5
	var c rollout.Change
	var err error
	switch rapid.SampledFrom([]string{"apply", "apply", "rollback", "abort", "scale", "replace", "delete"}).Draw(t,
		"verb") {
	case "apply":
		c, err = rollout.Begin(v, rollout.Start{
			To: to, Count: rapid.IntRange(0, 2).Draw(t, "count"), Kind: core.RolloutDeploy, Reason: "apply",
		}, m.now)
	case "rollback":
		c, err = rollout.Rollback(v, rapid.SampledFrom([]int{0, to}).Draw(t, "back"),
			slices.Collect(maps.Values(m.rollouts)), byAnn, m.now)
	case "abort":
		c, err = rollout.Abort(v, "abort")
	case "scale":
		c, err = rollout.Scale(v, rapid.IntRange(0, 2).Draw(t, "count"))
	case "delete":
		if rapid.IntRange(0, 3).Draw(t, "really") > 0 {
			return
		}
		c = rollout.Delete(v, m.now)
	case "replace":
		if id, ok := m.pick(t); ok && m.instances[id].Desired == core.DesiredRun {
			inst := m.instances[id]
			inst.Reason = "replacement asked for"
			m.instances[id] = inst
		}
		return
	}
	switch {
	case core.IsConflict(err), core.IsNotFound(err), core.CodeOf(err) == core.CodeInvalid:
	case err != nil:
		m.t.Fatal(err)
	default:
		m.change(c)
	}
}

// convergeSingle repairs everything. Then the rollout must end, and the desired instance must serve.
func (m *machine) convergeSingle() {
	for i := range m.targets {
		m.targets[i].Healthy = true
	}
	for _, name := range m.hosts {
		if m.nodes[name].State != rollout.NodeRemoved {
			m.drain(name, "")
			m.node(name, rollout.NodeReady)
			delete(m.nodes, name)
		}
	}
	clear(m.bad)
	for _, node := range slices.Sorted(maps.Keys(m.inFlight)) {
		clear(m.inFlight[node])
	}
	if !m.settle(1000 * time.Hour) {
		m.t.Fatalf("does not converge: %s (%+v)", m.last.Waiting, m.last)
	}
	if both := m.overlapping(); both != "" {
		m.t.Fatalf("%s run at the same time", both)
	}
	if m.service == nil || m.service.Deleting || m.service.Active == 0 {
		return
	}
	if r := m.rollout(); !r.Phase.Over() {
		m.t.Fatalf("rollout %d stays %s: %s", r.Number, r.Phase, m.last.Waiting)
	}
	if serves := m.serving()["web"]; len(m.live(m.service.Active)) != m.service.Count ||
		len(m.instances) != m.service.Count || serves != m.service.Count {
		m.t.Fatalf("%d instances, %d serve, want %d: %s", len(m.instances), serves, m.service.Count, m.last.Waiting)
	}
	if m.routes["web"].Hold != nil && m.service.Count > 0 {
		m.t.Fatal("requests still wait")
	}
}

// singleWorld returns a world in which revision 1 of a service with instances = "single" serves.
func singleWorld(t *testing.T) *world {
	t.Helper()
	w := newWorld()
	for n := 1; n <= 3; n++ {
		w.specs[n] = singleSpec("web")
	}
	must(t, w.apply(1, 1))
	if !w.settle(time.Hour) || w.service.Active != 1 {
		t.Fatalf("revision 1 does not come up: %s", w.last.Waiting)
	}
	return w
}

// stepSingle lets the planner and then everything else act once, and checks that requests are served or held. If there
// was nothing to do, it moves the clock.
func (w *world) stepSingle(t *testing.T) {
	t.Helper()
	d := w.plan(1 << 30)
	if !w.runAgents() && d.Empty() && d.Wake.After(w.now) {
		w.now = d.Wake
	}
	if both := w.overlapping(); both != "" {
		t.Fatalf("%s run at the same time", both)
	}
	if route := w.routes["web"]; w.service.Active != 0 && route.Hold == nil && w.pools("web") != "removed" {
		for _, p := range route.Pools {
			if p.Weight > 0 && len(p.Endpoints) > 0 {
				return
			}
		}
		t.Fatalf("requests fail: %s", w.pools("web"))
	}
}

// The new instance is prepared while the old one serves. Then requests wait until the new one serves.
func TestRecreate(t *testing.T) {
	w := singleWorld(t)
	must(t, w.apply(2, 1))
	order := []string{}
	for range 60 {
		w.stepSingle(t)
		state := w.pools("web")
		if w.routes["web"].Hold != nil {
			state += " held"
		}
		if len(order) == 0 || order[len(order)-1] != state {
			order = append(order, state)
		}
		if w.rollout().Phase == core.RolloutBaking {
			break
		}
	}
	if want := "1:100[01], 1:100[] held, 2:100[02]"; strings.Join(order, ", ") != want {
		t.Errorf("the pools were %q, want %q", strings.Join(order, ", "), want)
	}
	if !w.settle(time.Hour) || w.rollout().Phase != core.RolloutSucceeded || len(w.instances) != 1 {
		t.Errorf("%s, %d instances: %s", w.rollout().Phase, len(w.instances), w.last.Waiting)
	}
}

// A new revision that does not become healthy while requests are held is replaced by the old one.
func TestRecreateRollsBack(t *testing.T) {
	for name, bad := range map[string]func(*world, string){
		"never healthy": func(*world, string) {},
		"crashes": func(w *world, id string) {
			if w.statuses[id].Phase == core.InstanceRunning {
				w.ends(id, core.InstanceFailed)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := singleWorld(t)
			w.bad[2] = true
			must(t, w.apply(2, 1))
			began := w.now
			for range 200 {
				w.stepSingle(t)
				for _, id := range w.live(2) {
					bad(w, id)
				}
				if w.rollout().Phase.Over() {
					break
				}
			}
			if w.rollout().Phase != core.RolloutRolledBack || w.pools("web") != "1:100["+w.live(1)[0][6:]+"]" {
				t.Fatalf("%s: %s, %s", w.rollout().Phase, w.pools("web"), w.last.Waiting)
			}
			if took := w.now.Sub(began); took > 61*time.Second {
				t.Errorf("requests waited for %s", took)
			}
			const want = "0 of 1 instances became healthy in 1m0s (hold of the rollout block)"
			if got := w.rollout().Failure.Message; name == "never healthy" && !strings.HasPrefix(got, want) {
				t.Errorf("the failure is %q, want %q", got, want)
			}
		})
	}
}

// An instance on a node that is down is neither replaced nor ended by a rollout. The service says what it waits for.
func TestSingleOnDownNode(t *testing.T) {
	w := singleWorld(t)
	node := w.instances[w.live(1)[0]].Node
	w.node(node, rollout.NodeDown)
	if !w.settle(24 * time.Hour) {
		t.Fatal("does not converge")
	}
	waits := "it may still run on node " + node +
		", which is down since noon; no other instance starts until the node answers, or is removed with `instar " +
		"cluster remove " + node + "`"
	if !strings.Contains(w.last.Waiting, waits) {
		t.Errorf("status says %q", w.last.Waiting)
	}
	must(t, w.apply(2, 1))
	w.stepSingle(t)
	w.plan(1 << 30)
	if !strings.Contains(w.last.Waiting, waits) || len(w.live(1)) == 0 {
		t.Errorf("live %v, waiting %q", w.live(1), w.last.Waiting)
	}
	for _, c := range []struct {
		name  string
		state rollout.NodeState
	}{{"the node answers", rollout.NodeReady}, {"the node is removed", rollout.NodeRemoved}} {
		t.Run(c.name, func(t *testing.T) {
			again := *w
			again.nodes, again.instances, again.statuses = maps.Clone(w.nodes), maps.Clone(w.instances), maps.Clone(w.statuses)
			again.routes, again.reported, again.rollouts = maps.Clone(w.routes), maps.Clone(w.reported), maps.Clone(w.rollouts)
			again.node(node, c.state)
			if !again.settle(time.Hour) || again.service.Active != 2 || len(again.live(2)) != 1 || again.overlapping() != "" {
				t.Errorf("active %d, %s: %s", again.service.Active, again.overlapping(), again.last.Waiting)
			}
		})
	}
}

// A database that recovers takes minutes to start. If its node misses some heartbeats meanwhile, requests still wait.
func TestSingleStartsWhileItsNodeIsSilent(t *testing.T) {
	for _, state := range []rollout.NodeState{rollout.NodeUnreachable, rollout.NodeDown} {
		w := singleWorld(t)
		w.bad[1] = true // no instance becomes healthy
		w.ends(w.live(1)[0], core.InstanceFailed)
		for range 30 {
			if live := w.live(1); len(live) == 1 && w.statuses[live[0]].Phase == core.InstanceRunning {
				break
			}
			w.stepSingle(t)
		}
		starting := w.live(1)[0]

		for _, state := range []rollout.NodeState{state, rollout.NodeReady} {
			w.node(w.instances[starting].Node, state)
			w.plan(99)
			w.plan(99)
			wantPools(t, w, "1:100[]")
			if w.routes["web"].Hold == nil {
				t.Errorf("node state %v: requests are not held", state)
			}
		}

		w.bad[1] = false
		w.settle(time.Minute)
		wantPools(t, w, "1:100["+starting[6:]+"]")
	}
}

// Whatever the reason for a replacement, the next instance starts when the old one has ended.
func TestSingleIsReplaced(t *testing.T) {
	for name, spoil := range map[string]func(*world, string){
		"asked for": func(w *world, id string) {
			inst := w.instances[id]
			inst.Reason = "replacement asked for"
			w.instances[id] = inst
		},
		"drifted": func(w *world, id string) {
			w.report(id, func(s *core.InstanceStatus) { s.Drift = &core.Drift{Message: "changed"} })
		},
		"unhealthy": func(w *world, id string) { w.healthy(id, false) },
		"crashed":   func(w *world, id string) { w.ends(id, core.InstanceFailed) },
		"its node is drained": func(w *world, id string) {
			w.drain(w.instances[id].Node, "drained")
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := singleWorld(t)
			old := w.live(1)[0]
			spoil(w, old)
			for range 60 {
				w.stepSingle(t)
				if name == "unhealthy" && w.instances[old].Desired == core.DesiredRun && w.statuses[old].Healthy {
					w.healthy(old, false)
				}
			}
			if live := w.live(1); len(w.instances) != 1 || len(live) != 1 || live[0] == old ||
				w.pools("web") != "1:100["+live[0][6:]+"]" {
				t.Errorf("%v live, %d instances, %s: %s", live, len(w.instances), w.pools("web"), w.last.Waiting)
			}
		})
	}
}

// The instance stays on a drained node while no other node has room for it.
func TestSingleWithoutAnotherPlace(t *testing.T) {
	w := singleWorld(t)
	w.hosts = []string{w.instances[w.live(1)[0]].Node}
	w.drain(w.hosts[0], "drained")
	for range 20 {
		w.stepSingle(t)
	}
	if len(w.live(1)) != 1 || w.serves() != 1 {
		t.Errorf("%v, %s", w.live(1), w.pools("web"))
	}
}

func (w *world) serves() int { return len(w.routes["web"].Pools[0].Endpoints) }

func TestSingleHasOneInstance(t *testing.T) {
	w := singleWorld(t)
	if _, err := rollout.Scale(w.view(), 2); core.CodeOf(err) != core.CodeInvalid ||
		!strings.Contains(err.Error(), "only one instance may run at a time") {
		t.Errorf("scaled to 2: %v", err)
	}
}
