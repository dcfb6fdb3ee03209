package rollout_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/instarhq/instar/core"
)

// setDrift reports drift of some instances.
func (w *world) setDrift(cause string, ids ...string) {
	for _, id := range ids {
		w.report(id, func(s *core.InstanceStatus) { s.Drift = &core.Drift{Message: cause, Since: w.now} })
	}
}

// minServing returns how many healthy instances must serve while some are replaced outside of a rollout: all that are
// desired, unless the active revision has no surge.
func (m *machine) minServing(wanted int) int {
	spec := m.specs[m.service.Active]
	if spec == nil || spec.Rollout.Strategy != core.StrategyRolling || !spec.Rollout.MaxSurge.None() {
		return wanted
	}
	return wanted - max(1, spec.Rollout.MaxUnavailable.Down(wanted))
}

// endpoints counts the endpoints of the route web.
func (w *world) endpoints() int {
	n := 0
	for _, p := range w.routes["web"].Pools {
		n += len(p.Endpoints)
	}
	return n
}

// I10: whatever the reason for a replacement, an instance that serves stays until its replacement serves. Only a few
// are replaced at a time.
func TestI10ReplacedAFewAtATime(t *testing.T) {
	everybody := func(w *world) []string { return w.live(1) }
	asks := map[string]func(*world){
		"drift": func(w *world) { w.setDrift("/usr/bin/python3 has changed", everybody(w)...) },
		"service replace": func(w *world) {
			for _, id := range everybody(w) {
				inst := w.instances[id]
				inst.Reason = "replacement asked for by ann"
				w.instances[id] = inst
			}
		},
	}
	for name, ask := range asks {
		for _, c := range []struct {
			spec        *core.Spec
			count       int
			least, most int // at least so many serve, and at most so many are desired to run
		}{
			{specOf("web"), 1, 1, 2},
			{specOf("web"), 3, 3, 4},
			{specOf("web"), 12, 12, 15},
			{rollingSpec("1", "0", "web"), 12, 12, 13},
			{rollingSpec("50%", "0", "web"), 4, 4, 6},
			{rollingSpec("0", "1", "web"), 3, 2, 3},
			{rollingSpec("0", "50%", "web"), 4, 2, 4},
		} {
			bounds := fmt.Sprintf("%s/%d/%s%s", name, c.count, c.spec.Rollout.Strategy, c.spec.Rollout.MaxSurge)
			t.Run(bounds, func(t *testing.T) {
				w := newWorld()
				w.specs[1] = c.spec
				must(t, w.apply(1, c.count))
				wantEnd(t, w, 1, c.count)
				before := w.live(1)
				ask(w)
				for steps := 0; ; steps++ {
					w.plan(99)
					if n := w.endpoints(); n < c.least {
						t.Fatalf("the route sends to %d instances, want at least %d", n, c.least)
					}
					// Those that have been replaced may still drain.
					if n := w.alive(); n > c.most+(c.most-c.count) || len(w.live(1)) > c.most {
						t.Fatalf("%d instances, %d of them wanted, want at most %d", n, len(w.live(1)), c.most)
					}
					if !w.runAgents() && w.last.Empty() {
						break
					}
					if steps > 1000 {
						t.Fatalf("does not converge: %s", w.last.Waiting)
					}
				}
				wantEnd(t, w, 1, c.count)
				for _, id := range w.live(1) {
					if slices.Contains(before, id) {
						t.Errorf("%s is still there", id)
					}
				}
				if w.service.Backoff != nil {
					t.Errorf("back-off %+v, and no instance has failed", w.service.Backoff)
				}
			})
		}
	}
}

// I10: if replacements fail to start, the old instances stay. The replacements are retried with back-off.
func TestI10ReplacementsThatCannotStart(t *testing.T) {
	for _, spec := range []*core.Spec{specOf("web"), rollingSpec("0", "1", "web")} {
		w := newWorld()
		w.specs[1] = spec
		must(t, w.apply(1, 3))
		wantEnd(t, w, 1, 3)
		w.setDrift("/usr/bin/python3 is missing", w.live(1)...)
		least := 3
		if spec.Rollout.MaxSurge == "0" {
			least = 2
		}
		made, begin := w.created, w.now
		for w.now.Sub(begin) < time.Hour {
			d := w.plan(99)
			for _, id := range w.live(1) {
				if w.statuses[id].Phase == 0 {
					w.ends(id, core.InstanceFailed)
				}
			}
			if n := w.endpoints(); n < least {
				t.Fatalf("the route sends to %d instances: %s", n, w.last.Waiting)
			}
			busy := false
			for i := range w.targets {
				busy = w.applyRoute(&w.targets[i], "web") || busy
				busy = w.reportRoute(&w.targets[i], "web") || busy
			}
			for id, inst := range w.instances {
				busy = inst.Desired == core.DesiredDestroy && w.step(id) || busy
			}
			if !busy && d.Empty() {
				w.now = d.Wake
			}
		}
		if n := w.created - made; n < 10 || n > 25 {
			t.Errorf("%d tries in an hour", n)
		}
		for _, id := range w.live(1) { // the file is there again
			w.report(id, func(s *core.InstanceStatus) { s.Drift = nil })
		}
		wantEnd(t, w, 1, 3)
	}
}

// I10: drift never ends the last instance, even if the service has no surge.
func TestI10DriftKeepsTheLastInstance(t *testing.T) {
	w := newWorld()
	w.specs[1] = rollingSpec("0", "100%", "web")
	must(t, w.apply(1, 1))
	wantEnd(t, w, 1, 1)
	w.setDrift("/usr/bin/python3 has changed", "web-0001")
	w.settle(24 * time.Hour)
	wantPools(t, w, "1:100[01]")
	if w.created != 1 {
		t.Errorf("%d instances were made without room for them", w.created-1)
	}
}

// I10: while all instances fail their checks, such as when a shared database is down, none leaves the routes, also if
// it must be replaced.
func TestI10NothingHealthy(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.setDrift("/usr/bin/python3 has changed", "web-0001")
	asked := w.instances["web-0002"]
	asked.Reason = "replacement asked for by ann"
	w.instances["web-0002"] = asked
	w.bad[1] = true
	for _, id := range w.live(1) {
		w.healthy(id, false)
	}
	for range 50 {
		w.plan(99)
		w.runAgents()
	}
	wantPools(t, w, "1:100[01 02 03]")
	w.bad[1] = false
	wantEnd(t, w, 1, 3)
}

// Drifted instances are not replaced during a rollout, and cause no rollback.
func TestDriftDuringARollout(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = specOf("web")
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutBaking)
	w.setDrift("/usr/bin/python3 has changed", append(w.live(1), w.live(2)...)...)
	for range 20 {
		w.plan(99)
		w.runAgents()
	}
	if p := w.rollout().Phase; p != core.RolloutBaking || w.created != 6 {
		t.Fatalf("the rollout is %s, and %d instances were made", p, w.created)
	}
	until(t, w, core.RolloutRetiring)
	wantEnd(t, w, 2, 3)
	for _, id := range w.live(2) {
		if w.statuses[id].Drift != nil {
			t.Errorf("%s has drifted and is still there", id)
		}
	}
}

// A cloud can take back all machines at the same time, also during a rollout.
func TestUrgentDriftDoesNotWait(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = specOf("web")
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutBaking)
	ending := w.live(2)
	for _, id := range ending {
		w.report(id, func(s *core.InstanceStatus) {
			s.Drift = &core.Drift{Message: "spot notice", Since: w.now, Urgent: true}
		})
	}
	w.plan(99)
	if w.created != 9 {
		t.Fatalf("%d replacements were created at once, want 3", w.created-6)
	}
	wantPools(t, w, "1:0[01 02 03] 2:100[04 05 06]")
	wantEnd(t, w, 2, 3)
	wantPools(t, w, "2:100[07 08 09]")
}

func TestDriftIsReportedOnce(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.setDrift("/usr/bin/python3 has changed", w.live(1)...)
	w.plan(99)
	if want := "/usr/bin/python3 has changed since 03:04 UTC: 3 instances will be replaced"; !strings.Contains(
		w.last.Waiting, want) {
		t.Errorf("waiting %q, want %q in it", w.last.Waiting, want)
	}
}

// TestI10Invariant is TestInvariants with drift. No decision may take the last healthy instance out of a route, unless
// an operator asked for it.
func TestI10Invariant(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		m := &machine{world: newWorld(), t: rt}
		m.hosts = append(m.hosts, "n3")
		m.drawSpecs()
		rt.Repeat(map[string]func(*rapid.T){
			"":             func(*rapid.T) { m.checkStored() },
			"control":      m.controlI10,
			"control more": m.controlI10,
			"agents":       func(*rapid.T) { m.runAgents() },
			"agents more":  func(*rapid.T) { m.runAgents() },
			"drift":        m.drift,
			"fault":        m.fault,
			"traffic":      m.traffic,
			"node":         m.anyNode,
			"time":         m.time,
			"operator":     m.operator,
		})
		m.converge()
	})
}

// drift reports drift of some instances, or ends it.
func (m *machine) drift(t *rapid.T) {
	node := rapid.SampledFrom([]string{"n1", "n2", "n3", "everywhere"}).Draw(t, "where")
	back := rapid.IntRange(0, 3).Draw(t, "back") == 0
	urgent := rapid.IntRange(0, 3).Draw(t, "urgent") == 0
	for _, id := range slices.Sorted(maps.Keys(m.instances)) {
		if s := m.statuses[id]; s.Phase != core.InstanceRunning || node != "everywhere" && m.instances[id].Node != node {
			continue
		}
		if back {
			m.report(id, func(s *core.InstanceStatus) { s.Drift = nil })
		} else {
			m.report(id, func(s *core.InstanceStatus) {
				s.Drift = &core.Drift{Message: "a file has changed", Since: m.now, Urgent: urgent}
			})
		}
	}
}

// controlI10 plans once, and checks that no route has lost its last healthy instance.
func (m *machine) controlI10(t *rapid.T) {
	if m.service == nil {
		return
	}
	before, asked, count := m.serving(), false, m.service.Count
	for _, inst := range m.instances {
		asked = asked || inst.Reason != ""
	}
	m.control(t)
	if m.service == nil || m.service.Deleting || count == 0 || m.rollouts[m.service.Rollouts].Rolling != nil {
		return // checkI2 checks rolling rollouts
	}
	if m.service.Count == 0 {
		return // an operator has aborted a rollout that came from a service without instances
	}
	if r := m.rollouts[m.service.Rollouts]; m.service.Active != m.service.Revision {
		count = min(count, r.FromCount) // until the switch, the active revision keeps its count
	}
	for name, after := range m.serving() {
		wanted := asked && m.minServing(count) <= 0
		if after == 0 && before[name] > 0 && !wanted {
			m.t.Fatalf("I10: route %s sent to %d healthy instances, and sends to none (%s)", name, before[name], m.pools(name))
		}
	}
}

func TestReplaceCreatesTheOtherInstanceFirst(t *testing.T) {
	w := deployed(t, specOf("web"))
	inst := w.instances["web-0002"]
	inst.Reason = "replacement asked for by ann"
	w.instances["web-0002"] = inst
	w.plan(99)
	wantPools(t, w, "1:100[01 02 03]")
	if got := len(w.live(1)); got != 4 {
		t.Fatalf("%d instances", got)
	}
	wantEnd(t, w, 1, 3)
	wantPools(t, w, "1:100[01 03 04]")
}
