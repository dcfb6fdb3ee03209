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

// shop is an environment: several services, each in a world of its own.
type shop struct {
	services []*machine
	number   int // of the newest rollout
	t        *rapid.T
}

// begin starts a rollout of some services to a revision, or back to it.
func (s *shop) begin(kind core.RolloutKind, to int, services ...*machine) error {
	var changes []rollout.Change
	for _, m := range services {
		m.service.Revisions = max(m.service.Revisions, to)
		c, err := rollout.Begin(m.view(), rollout.Start{
			To: to, Count: 2, Kind: kind, Reason: "apply",
			Environment: &core.EnvironmentRollout{Name: "shop", Number: s.number + 1},
		}, m.now)
		if err != nil {
			return err
		}
		changes = append(changes, c)
	}
	s.number++
	for _, m := range s.services {
		if i := slices.Index(services, m); i >= 0 {
			m.change(changes[i])
		} else if r := m.rollout(); r.Environment != nil && !r.Phase.Done() {
			s.keep(m)
		}
	}
	return nil
}

// keep lets a service that does not change take part in the newest rollout, as an apply does.
func (s *shop) keep(m *machine) {
	if c, is := rollout.Rejoin(m.view(), s.number, m.now); is {
		m.change(c)
	}
}

// together lets the leader decide the next common step, and writes it.
func (s *shop) together() bool {
	groups := map[int][]*machine{}
	for _, m := range s.services {
		if r := m.rollout(); r.Environment != nil {
			groups[r.Environment.Number] = append(groups[r.Environment.Number], m)
		}
	}
	did := false
	for _, number := range slices.Sorted(maps.Keys(groups)) {
		var views []rollout.View
		for _, m := range groups[number] {
			views = append(views, m.view())
		}
		for _, joint := range rollout.Together(views, s.services[0].now) {
			i := slices.IndexFunc(views, func(v rollout.View) bool { return v.Service.Name == joint.View.Service.Name })
			m := groups[number][i]
			if s.t != nil {
				m.checkDecision(&joint.View, &joint.Decision)
			}
			m.change(joint.Change)
			joint.Decision.Create = nil
			m.write(joint.Decision, 1<<30)
			did = true
		}
	}
	return did
}

// settle lets everything act without faults until nothing is left to do, for at most limit.
func (s *shop) settle(limit time.Duration) bool {
	end := s.services[0].now.Add(limit)
	for range 3000 {
		did, wake := s.together(), time.Time{}
		for _, m := range s.services {
			d := m.plan(1 << 30)
			did = m.runAgents() || !d.Empty() || did
			if !d.Wake.IsZero() && (wake.IsZero() || d.Wake.Before(wake)) {
				wake = d.Wake
			}
		}
		if did {
			continue
		}
		for _, m := range s.services {
			m.mustRest()
		}
		if wake.IsZero() || wake.After(end) {
			return true
		}
		s.setTime(wake)
	}
	return false
}

func (s *shop) setTime(now time.Time) {
	for _, m := range s.services {
		m.now = now
	}
}

// active returns the revision of each service that has the traffic.
func (s *shop) active() (out []int) {
	for _, m := range s.services {
		out = append(out, m.service.Active)
	}
	return out
}

// phases returns the phase of each service's newest rollout.
func (s *shop) phases() (out []core.RolloutPhase) {
	for _, m := range s.services {
		out = append(out, m.rollout().Phase)
	}
	return out
}

// newShop returns an environment of three services that serve revision 1.
func newShop(t *testing.T) *shop {
	t.Helper()
	s := &shop{}
	for _, name := range []string{"api", "search", "web"} {
		m := &machine{world: newWorld()}
		m.specs[1], m.specs[2], m.specs[3] = specOf("web"), specOf("web"), specOf("web")
		m.service = &core.Service{Format: core.Format, Name: name}
		s.services = append(s.services, m)
	}
	must(t, s.begin(core.RolloutDeploy, 1, s.services...))
	if !s.settle(2*time.Hour) || !slices.Equal(s.active(), []int{1, 1, 1}) {
		t.Fatalf("revision 1 does not come up: %v, %s", s.phases(), s.services[0].last.Waiting)
	}
	return s
}

// until lets everything act until a condition holds. The services must have the same active revision all the time.
func (s *shop) until(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for range 3000 {
		if a := s.active(); a[0] != a[1] || a[1] != a[2] {
			t.Fatalf("the services did not switch together: %v", a)
		}
		if holds() {
			return
		}
		did, wake := s.together(), time.Time{}
		for _, m := range s.services {
			if holds() {
				return
			}
			d := m.plan(1 << 30)
			did = m.runAgents() || !d.Empty() || did
			if !d.Wake.IsZero() && (wake.IsZero() || d.Wake.Before(wake)) {
				wake = d.Wake
			}
		}
		if !did {
			if wake.IsZero() {
				break
			}
			s.setTime(wake)
		}
	}
	t.Fatalf("never %s: %v, %s", what, s.phases(), s.services[0].last.Waiting)
}

func TestEnvironmentSwitchesTogether(t *testing.T) {
	s := newShop(t)
	slow := s.services[1]
	slow.bad[2] = true
	must(t, s.begin(core.RolloutDeploy, 2, s.services...))
	s.until(t, "two services wait for the third", func() bool {
		return s.services[0].rollout().Environment.IsWaiting() && s.services[2].rollout().Environment.IsWaiting()
	})
	if want := "revision 2 is healthy; the other services of environment shop are not yet"; s.services[0].last.Waiting !=
		want {
		t.Errorf("waits for %q, want %q", s.services[0].last.Waiting, want)
	}
	delete(slow.bad, 2)
	s.until(t, "switched", func() bool { return s.services[0].service.Active == 2 })
	s.until(t, "done", func() bool { return s.services[0].rollout().Phase.Over() && s.services[2].rollout().Phase.Over() })
}

// A smoke check would fail if it called a service from a node that has no route to the new revision yet.
func TestChecksOfAnEnvironmentWaitForAllRoutes(t *testing.T) {
	s := newShop(t)
	slow := s.services[1]
	must(t, s.begin(core.RolloutDeploy, 2, s.services...))
	for range 20 {
		s.together()
		for _, m := range s.services {
			m.plan(1 << 30)
			if m != slow {
				m.runAgents()
			}
		}
		for _, id := range slow.live(2) {
			slow.step(id)
		}
	}
	if e := s.services[0].rollout().Environment; e.Passed >= core.PointHealthy ||
		!strings.Contains(slow.last.Waiting, "route web is not in effect yet") {
		t.Errorf("the environment has passed %q, and the slow service waits for %q", e.Passed, slow.last.Waiting)
	}
	s.until(t, "switched", func() bool { return s.services[0].service.Active == 2 })
}

func TestEnvironmentFailsTogether(t *testing.T) {
	s := newShop(t)
	s.services[1].bad[2] = true
	must(t, s.begin(core.RolloutDeploy, 2, s.services...))
	s.until(t, "failed", func() bool {
		return slices.Equal(s.phases(), []core.RolloutPhase{core.RolloutFailed, core.RolloutFailed, core.RolloutFailed})
	})
	if why := s.services[0].rollout().
		Failure.Message; why[:len("service search of environment shop: ")] != "service search of environment shop: " {
		t.Errorf("the failure is %q", why)
	}
	if !s.settle(2*time.Hour) || !slices.Equal(s.active(), []int{1, 1, 1}) {
		t.Fatalf("active: %v", s.active())
	}
}

func TestEnvironmentRollsBackTogether(t *testing.T) {
	s := newShop(t)
	must(t, s.begin(core.RolloutDeploy, 2, s.services...))
	s.until(t, "in the bake", func() bool { return s.services[1].rollout().Phase == core.RolloutBaking })
	sick := s.services[1]
	sick.ends(sick.live(2)[0], core.InstanceFailed)
	sick.plan(1 << 30)
	if !slices.Equal(s.active(), []int{2, 2, 2}) {
		t.Fatalf("one service rolled back alone: %v", s.active())
	}
	s.together()
	if !slices.Equal(s.active(), []int{1, 1, 1}) {
		t.Fatalf("active after one transaction: %v", s.active())
	}
	s.until(t, "rolled back", func() bool {
		return slices.Equal(s.phases(), []core.RolloutPhase{
			core.RolloutRolledBack, core.RolloutRolledBack, core.RolloutRolledBack,
		})
	})
}

// TestWarmEnvironmentRollsBackAtOnce rolls back while the old revisions are warm. No agent acts, so everything is one
// transaction.
func TestWarmEnvironmentRollsBackAtOnce(t *testing.T) {
	s := newShop(t)
	must(t, s.begin(core.RolloutDeploy, 2, s.services...))
	s.until(t, "warm", func() bool {
		return slices.Equal(s.phases(), []core.RolloutPhase{core.RolloutRetiring, core.RolloutRetiring, core.RolloutRetiring})
	})
	must(t, s.begin(core.RolloutRollback, 1, s.services...))
	for _, m := range s.services {
		m.plan(1 << 30)
	}
	for s.together() {
	}
	if !slices.Equal(s.active(), []int{1, 1, 1}) {
		t.Fatalf("active: %v, %v, %s", s.active(), s.phases(), s.services[0].last.Waiting)
	}
}

// TestEnvironmentInvariants runs three services against random events, like TestInvariants. All services of a rollout
// must switch in one transaction, and roll back in one. In the end everything is repaired, and they must converge.
func TestEnvironmentInvariants(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		s := &shop{t: rt}
		for _, name := range []string{"api", "search", "web"} {
			m := &machine{world: newWorld(), t: rt, generation: map[string]uint64{}, phases: map[int]core.RolloutPhase{}}
			m.hosts = append(m.hosts, "n3")
			for n := 1; n <= 5; n++ {
				m.specs[n] = specOf(rapid.SampledFrom([][]string{{"web"}, {"web"}, {"web", "web-admin"}}).Draw(rt, "routes")...)
				if rapid.Bool().Draw(rt, "smoke") {
					m.specs[n].Rollout.Smoke = []core.SmokeCheck{{Route: "web"}}
				}
				m.specs[n].Rollout.Canary = rapid.SampledFrom([][]core.CanaryStep{
					nil, nil, {{Weight: 10, Pause: core.Duration(time.Minute)}},
				}).Draw(rt, "canary")
				if rapid.IntRange(0, 3).Draw(rt, "approval") == 0 {
					m.specs[n].Rollout.Approval = &core.ApprovalSpec{By: 1, Within: core.Duration(time.Hour)}
				}
				m.bad[n] = rapid.IntRange(0, 6).Draw(rt, "bad") == 0
			}
			m.service = &core.Service{Format: core.Format, Name: name}
			s.services = append(s.services, m)
		}
		if err := s.begin(core.RolloutDeploy, 1, s.services...); err != nil {
			rt.Fatal(err)
		}
		one := func(act func(*machine, *rapid.T)) func(*rapid.T) {
			return func(rt *rapid.T) { act(rapid.SampledFrom(s.services).Draw(rt, "service"), rt) }
		}
		rt.Repeat(map[string]func(*rapid.T){
			"":              func(*rapid.T) { s.check() },
			"control":       one((*machine).control),
			"round":         s.round,
			"another round": s.round,
			"together":      func(*rapid.T) { s.together() },
			"agent":         one((*machine).agent),
			"agents":        one(func(m *machine, _ *rapid.T) { m.runAgents() }),
			"all agents": func(*rapid.T) {
				for _, m := range s.services {
					m.runAgents()
				}
			},
			"fault":   one((*machine).fault),
			"traffic": one((*machine).traffic),
			"outage":  one((*machine).outage),
			"node":    one((*machine).anyNode),
			"time": func(rt *rapid.T) {
				s.services[0].time(rt)
				s.setTime(s.services[0].now)
			},
			"apply": s.apply,
			"approve": one(func(m *machine, _ *rapid.T) {
				if c, err := rollout.Approve(m.view(), core.Approval{By: "bob"}, m.now); err == nil {
					m.change(c)
				}
			}),
			"abort": one(func(m *machine, _ *rapid.T) {
				if c, err := rollout.Abort(m.view(), "abort"); err == nil {
					m.change(c)
				}
			}),
		})
		s.converge()
	})
}

// round lets the leader and all agents act a few times without faults, so that rollouts get far.
func (s *shop) round(rt *rapid.T) {
	for range rapid.IntRange(1, 4).Draw(rt, "rounds") {
		for _, m := range s.services {
			m.control(rt)
			m.runAgents()
		}
		s.together()
	}
}

// apply begins a rollout of some services, or a rollback.
func (s *shop) apply(rt *rapid.T) {
	var some []*machine
	for _, m := range s.services {
		if rapid.IntRange(0, 2).Draw(rt, "changes") > 0 {
			some = append(some, m)
		}
	}
	if len(some) == 0 {
		return
	}
	kind := rapid.SampledFrom([]core.RolloutKind{core.RolloutDeploy, core.RolloutDeploy, core.RolloutRollback}).Draw(rt,
		"kind")
	if err := s.begin(kind, rapid.IntRange(1, 5).Draw(rt, "to"), some...); err != nil && !core.IsConflict(err) {
		rt.Fatal(err)
	}
}

// check checks that the services of each rollout have switched together, or not at all, and are rolled back together.
func (s *shop) check() {
	switched, back := map[int][]bool{}, map[int][]bool{}
	for _, m := range s.services {
		m.checkStored()
		r := m.rollout()
		if r.Environment == nil || r.Phase == core.RolloutSuperseded {
			continue
		}
		n := r.Environment.Number
		switched[n] = append(switched[n], !r.SwitchedAt.IsZero())
		if r.From != 0 {
			back[n] = append(back[n], r.Phase == core.RolloutRollingBack || r.Phase == core.RolloutRolledBack)
		}
	}
	for n, all := range switched {
		if len(slices.Compact(slices.Clone(all))) > 1 {
			s.t.Fatalf("rollout %d: some services have switched, others have not: %v, %v", n, all, s.phases())
		}
	}
	for n, all := range back {
		if len(slices.Compact(slices.Clone(all))) > 1 {
			s.t.Fatalf("rollout %d: some services have rolled back, others have not: %v, %v", n, all, s.phases())
		}
	}
}

// converge repairs everything. Then all rollouts must end.
func (s *shop) converge() {
	for _, m := range s.services {
		for i := range m.targets {
			m.targets[i].Healthy = true
		}
		m.repairNodes()
		clear(m.bad)
		for _, node := range slices.Sorted(maps.Keys(m.inFlight)) {
			clear(m.inFlight[node])
		}
	}
	if !s.settle(1000 * time.Hour) {
		var waiting []string
		for _, m := range s.services {
			waiting = append(waiting, m.last.Waiting)
		}
		s.t.Fatalf("does not converge: %v, %q", s.phases(), waiting)
	}
	s.check()
	for _, m := range s.services {
		if r := m.rollout(); !r.Phase.Over() {
			s.t.Fatalf("rollout %s stays %s: %s", r.ID(), r.Phase, m.last.Waiting)
		}
		if live := m.live(m.service.Active); m.service.Active != 0 && len(live) != m.service.Count {
			s.t.Fatalf("%d instances of revision %d, want %d: %s", len(live), m.service.Active, m.service.Count, m.last.Waiting)
		}
	}
}

// The canary of one service sends requests to the new revisions of the others, so it waits for their approvals.
func TestCanaryWaitsForApprovalsOfEnvironment(t *testing.T) {
	s := newShop(t)
	api, web := s.services[0], s.services[2]
	api.specs[2].Rollout.Approval = &core.ApprovalSpec{By: 1, Within: core.Duration(8 * time.Hour)}
	web.specs[2] = canaryOf("web")
	must(t, s.begin(core.RolloutDeploy, 2, s.services...))
	s.settle(time.Minute)
	s.setTime(api.now.Add(time.Hour)) // longer than the progress deadline
	s.settle(time.Minute)
	if want := []core.RolloutPhase{
		core.RolloutApproving, core.RolloutVerifying, core.RolloutVerifying,
	}; !slices.Equal(s.phases(), want) {
		t.Fatalf("before the approval: %v, want %v", s.phases(), want)
	}
	decide(t, api.world, core.Approval{By: "bob"})
	s.until(t, "the canary begins", func() bool { return web.rollout().Phase == core.RolloutCanary })
}
