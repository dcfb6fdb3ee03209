package rollout_test

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"pgregory.net/rapid"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

// checkDecision checks a decision before it is written.
func (m *machine) checkDecision(v *rollout.View, d *rollout.Decision) {
	m.checkI5(v, d)
	for i := range d.Instances {
		old, next := m.instances[d.Instances[i].ID], d.Instances[i]
		order := []core.Desired{core.DesiredRun, core.DesiredDrain, core.DesiredDestroy}
		if slices.Index(order, next.Desired) < slices.Index(order, old.Desired) {
			m.t.Fatalf("the desired state of %s goes back from %s to %s", old.ID, old.Desired, next.Desired)
		}
	}
	if why := m.surgeViolation(v, d); why != "" {
		m.t.Fatal(why)
	}
	if r := d.Rollout; r != nil && v.Rollout.SwitchedAt.IsZero() && !r.SwitchedAt.IsZero() {
		healthy := 0
		for _, inst := range v.Instances {
			if inst.Revision == r.To && inst.Desired == core.DesiredRun && inst.Status.Healthy {
				healthy++
			}
		}
		needed := v.Service.Count
		if r.Rolling != nil {
			needed = limitsOf(&v.Service, r).firstBatch
		}
		if healthy < needed {
			m.t.Fatalf("switched to revision %d with %d of %d instances healthy", r.To, healthy, needed)
		}
	}
	m.checkSmoke(v, d)
}

// checkSmoke checks that a new revision gets no requests from users before its smoke checks have passed at every data
// plane that can be reached then. One that comes back later has the routes as they are.
func (m *machine) checkSmoke(v *rollout.View, d *rollout.Decision) {
	r := d.Rollout
	if r == nil || v.Rollout.Phase > core.RolloutVerifying || r.Phase <= core.RolloutVerifying ||
		r.Phase > core.RolloutSucceeded ||
		r.Kind != core.RolloutDeploy || len(m.specs[r.To].Rollout.Smoke) == 0 || v.Service.Count == 0 {
		return
	}
	for _, t := range v.Targets {
		if c, ok := m.checks[core.CheckID(r.ID(), t.Node, t.Driver, t.Name)]; t.Healthy && (!ok || c.Failure != "") {
			m.t.Fatalf("revision %d is verified without smoke checks at %s", r.To, t.Node)
		}
	}
}

// checkI5 checks that no instance is destroyed while a reachable data plane lists it or, before the drain deadline, has
// requests in flight to it.
func (m *machine) checkI5(v *rollout.View, d *rollout.Decision) {
	for i := range d.Instances {
		inst := &d.Instances[i]
		if inst.Desired != core.DesiredDestroy || m.statuses[inst.ID].Phase.Over() ||
			m.instances[inst.ID].Desired == core.DesiredDestroy {
			continue
		}
		late := !m.now.Before(inst.Drain.Add(30 * time.Second))
		for _, t := range v.Targets {
			for name, has := range m.planes[t.Node] {
				if _, stored := m.routes[name]; t.Healthy && stored && has.lists(inst.ID) {
					m.t.Fatalf("I5: %s is destroyed while route %s at %s lists it", inst.ID, name, t.Node)
				}
			}
			if t.Healthy && !late && m.inFlight[t.Node][inst.ID] > 0 && len(m.routes) > 0 {
				m.t.Fatalf("I5: %s is destroyed with requests in flight at %s", inst.ID, t.Node)
			}
		}
	}
}

// served counts the healthy instances to which each route sends, without those of a canary, which may go at any time.
type served map[string]int

func (m *machine) serving() served {
	out := served{}
	for name, route := range m.routes {
		if route.Removed {
			continue
		}
		out[name] = 0
		for _, p := range route.Pools {
			for _, e := range p.Endpoints {
				if p.Weight > 0 && m.up(e.Instance) && (m.service == nil || !slices.Contains(m.canaries(), p.Revision)) {
					out[name]++
				}
			}
		}
	}
	return out
}

// up reports whether the planner knows an instance as healthy.
func (m *machine) up(id string) bool {
	return m.statuses[id].Healthy && !m.statuses[id].Phase.Over() &&
		m.nodes[m.instances[id].Node].State == rollout.NodeReady
}

// checkI2 checks that a decision leaves the desired number of healthy instances in the routes.
func (m *machine) checkI2(before served) {
	if m.service == nil || m.service.Deleting {
		return
	}
	wanted := m.service.Count
	if r := m.rollout(); !r.Phase.Over() && r.Phase < core.RolloutSwitching && r.From != 0 {
		wanted = r.FromCount
	}
	if r := m.rollout(); isRolling(&r) {
		wanted = limitsOf(m.service, &r).minHealthy
	} else {
		wanted = m.minServing(wanted)
	}
	for name, after := range m.serving() {
		if after < min(wanted, before[name]) {
			m.t.Fatalf("I2: route %s sends to %d healthy instances, and sent to %d; %d are wanted (%s)",
				name, after, before[name], wanted, m.pools(name))
		}
	}
}

// checkRoutes checks I1 and I7 in the stored routes.
func (m *machine) checkRoutes() {
	for name, route := range m.routes {
		if route.Generation < m.generation[name] {
			m.t.Fatalf("I7: route %s went from generation %d to %d", name, m.generation[name], route.Generation)
		}
		m.generation[name] = route.Generation
		for _, p := range route.Pools {
			for _, e := range p.Endpoints {
				if !m.verified[e.Instance] {
					m.t.Fatalf("I1: route %s lists %s, which was never healthy", name, e.Instance)
				}
			}
			if p.Weight > 0 && !slices.Contains(m.mayServe(), p.Revision) {
				m.t.Fatalf("I1: route %s sends to revision %d, revisions %v may serve", name, p.Revision, m.mayServe())
			}
		}
	}
}

// checkStored checks the stored objects after every step.
func (m *machine) checkStored() {
	m.checkRoutes()
	if why := m.weightViolation(); why != "" {
		m.t.Fatal(why)
	}
	if m.service == nil {
		m.phases = map[int]core.RolloutPhase{}
		return
	}
	open := 0
	for n, r := range m.rollouts {
		if r.Phase < m.phases[n] && (m.phases[n] != core.RolloutRetiring || r.Phase != core.RolloutSucceeded) {
			m.t.Fatalf("rollout %d went from %s to %s", n, m.phases[n], r.Phase)
		}
		m.phases[n] = r.Phase
		if !r.Phase.Over() {
			open++
		}
	}
	if open > 1 {
		m.t.Fatalf("%d rollouts are in progress", open)
	}
	perRevision := map[int]int{}
	for _, inst := range m.instances {
		if inst.Desired == core.DesiredRun && !m.statuses[inst.ID].Phase.Over() {
			perRevision[inst.Revision]++
		}
	}
	for revision, n := range perRevision {
		if n > 12 {
			m.t.Fatalf("%d instances of revision %d", n, revision)
		}
	}
}

// converge repairs everything. Then the rollout must end, and the service must have exactly its desired instances.
func (m *machine) converge() {
	for i := range m.targets {
		m.targets[i].Healthy = true
	}
	m.repairNodes()
	clear(m.bad)
	for _, node := range slices.Sorted(maps.Keys(m.inFlight)) {
		clear(m.inFlight[node])
	}
	made := m.created
	for settled := false; !settled; {
		if !m.settle(1000 * time.Hour) { // the clock may have been set back
			m.t.Fatalf("does not converge: %s (%+v)", m.last.Waiting, m.last)
		}
		settled = m.service == nil || m.rollout().Phase != core.RolloutCanary
		if !settled { // the step lasts until an operator ends it
			c, err := rollout.Promote(m.view(), false, "ann")
			m.must(err)
			m.change(c)
		}
	}
	if m.service == nil || m.service.Deleting && len(m.stuckInstances()) == len(m.instances) && len(m.routes) == 0 {
		if len(m.instances)-len(m.stuckInstances())+len(m.routes) > 0 {
			m.t.Fatalf("the service is gone, %d instances and %d routes are not", len(m.instances), len(m.routes))
		}
		return
	}
	if r := m.rollout(); !r.Phase.Over() {
		m.t.Fatalf("rollout %d stays %s: %s", r.Number, r.Phase, m.last.Waiting)
	}
	if m.service.Active != m.service.Revision || m.service.Previous != 0 {
		m.t.Fatalf("in the end: %+v", m.service)
	}
	want := m.service.Count
	if m.service.Active == 0 {
		want = 0
	}
	if live := m.live(m.service.Active); len(live) != want || len(m.instances)-len(m.stuckInstances()) != want {
		m.t.Fatalf("%d instances, %d of revision %d, %v stuck, want %d: %s",
			len(m.instances), len(live), m.service.Active, m.stuckInstances(), want, m.last.Waiting)
	}
	for _, id := range m.live(m.service.Active) {
		if m.nodes[m.instances[id].Node] != (rollout.Node{}) {
			m.t.Fatalf("%s is still on %s, which is %+v", id, m.instances[id].Node, m.nodes[m.instances[id].Node])
		}
	}
	for name, n := range m.serving() {
		if n != want {
			m.t.Fatalf("route %s sends to %d of %d instances", name, n, want)
		}
	}
	// At most two revisions of four instances, each replaced once, and a quarter more.
	if n := m.created - made; n > 20 {
		m.t.Fatalf("%d instances were made while nothing failed", n)
	}
	if d := m.plan(99); !d.Empty() {
		m.t.Fatalf("the next decision is not empty: %+v", d)
	}
}

// repairNodes makes n1 and n2 ready. n3, which carries no traffic, may also stay down, be removed, or be drained.
func (m *machine) repairNodes() {
	for _, name := range []string{"n1", "n2", "n3"} {
		if m.nodes[name].State == rollout.NodeRemoved {
			continue
		}
		m.drain(name, "")
		m.node(name, rollout.NodeReady)
	}
	if m.nodes["n3"].State == rollout.NodeRemoved {
		return
	}
	switch rapid.SampledFrom([]string{"", "down", "drain", "remove"}).Draw(m.t, "n3 stays") {
	case "down":
		m.node("n3", rollout.NodeDown)
	case "drain":
		m.drain("n3", "drained")
	case "remove":
		m.node("n3", rollout.NodeRemoved)
	default:
		delete(m.nodes, "n3")
	}
}

// stuckInstances returns the instances that must be destroyed on a node that is down.
func (m *machine) stuckInstances() []string {
	var ids []string
	for id, inst := range m.instances {
		if m.nodes[inst.Node].State == rollout.NodeDown && inst.Desired == core.DesiredDestroy {
			ids = append(ids, id)
		}
	}
	return ids
}

// limits are the limits of a rolling rollout, computed from DESIGN.md and not with the planner's code.
type limits struct {
	maxAlive   int // at most so many instances exist when another one is created
	minHealthy int // at least so many healthy ones serve
	firstBatch int // so many instances of To are verified before the switch
}

func limitsOf(s *core.Service, r *core.Rollout) limits {
	number := func(b core.Bound, of, round int) int {
		text, share := strings.CutSuffix(string(b), "%")
		n, _ := strconv.Atoi(text)
		if share {
			n = (n*of + round) / 100
		}
		return n
	}
	bounds := r.Rolling
	if bounds == nil {
		bounds = &core.Rolling{MaxSurge: "25%"}
	}
	most, least := max(s.Count, r.FromCount), min(s.Count, r.FromCount)
	surge, unavailable := number(bounds.MaxSurge, most, 99), number(bounds.MaxUnavailable, least, 0)
	if surge == 0 {
		unavailable = max(unavailable, 1)
	}
	first := surge
	if surge == 0 {
		first = unavailable
	}
	return limits{most + surge, least - unavailable, min(first, s.Count)}
}

// isRolling reports whether a rollout replaces instances a few at a time now.
func isRolling(r *core.Rollout) bool {
	switch r.Phase {
	case core.RolloutProvisioning, core.RolloutVerifying, core.RolloutSwitching:
		return r.Rolling != nil
	case core.RolloutRollingBack:
		return r.Rolling != nil || r.SwitchedAt.IsZero()
	}
	return false
}

// alive counts the instances that may exist at their drivers.
func (w *world) alive() int {
	n := 0
	for id, inst := range w.instances {
		if !w.statuses[id].Phase.Over() && w.nodes[inst.Node].State < rollout.NodeDown {
			n++
		}
	}
	return n
}

// mayServe returns the revisions to which a route may send.
func (w *world) mayServe() []int {
	r := w.rollout()
	out := []int{w.service.Active}
	switch {
	case w.service.Deleting && (r.Rolling != nil || len(r.Others) > 0):
		out = append(append(out, r.From, r.To), r.Others...) // until the planner has removed its routes
	case r.Phase.Over():
	case r.Phase < core.RolloutSwitching:
		out = append(out, r.Others...)
	case isRolling(&r):
		out = append(append(out, r.From), r.Others...)
		if !r.SwitchedAt.IsZero() {
			out = append(out, r.To)
		}
	}
	return append(out, w.canaries()...)
}

// canaries returns the revisions that get a part of the requests. One whose rollout was superseded does until the
// planner has written the routes.
func (w *world) canaries() (out []int) {
	for number := w.service.Rollouts; number > 0; number-- {
		r := w.rollouts[number]
		if r.Canary != nil && (r.Phase == core.RolloutCanary || r.Phase == core.RolloutSuperseded) {
			out = append(out, r.To)
		}
		if number < w.service.Rollouts && r.Phase != core.RolloutSuperseded {
			break // the planner has seen it end
		}
	}
	return out
}

// surgeViolation says how a decision exceeds the surge; empty if it does not.
func (w *world) surgeViolation(v *rollout.View, d *rollout.Decision) string {
	r, s, made := v.Rollout, &v.Service, 0
	if d.Rollout != nil {
		r = d.Rollout
	}
	if d.Service != nil {
		s = d.Service
	}
	if r == nil || !isRolling(r) {
		return ""
	}
	for _, c := range d.Create {
		made += c.Count
	}
	if l, alive := limitsOf(s, r), w.alive(); made > 0 && alive+made > l.maxAlive {
		return fmt.Sprintf("%d instances are created while %d exist, at most %d may", made, alive, l.maxAlive)
	}
	return ""
}

// weightViolation names a route whose weights are not the numbers of its endpoints; empty if there is none. Canary
// steps have weights of their own, which other tests check.
func (w *world) weightViolation() string {
	if w.service == nil || len(w.canaries()) > 0 {
		return ""
	}
	for name, route := range w.routes {
		serving := slices.DeleteFunc(slices.Clone(route.Pools), func(p core.Pool) bool { return p.Weight == 0 })
		for _, p := range serving {
			if len(serving) > 1 && p.Weight != len(p.Endpoints) {
				return name + ": " + w.pools(name)
			}
		}
	}
	return ""
}
