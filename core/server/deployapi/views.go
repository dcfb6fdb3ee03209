package deployapi

import (
	"cmp"
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/scaling"
	"github.com/instarhq/instar/core/observe/problems"
	"github.com/instarhq/instar/core/state"
)

// Views joins services and rollouts with the state of their instances.
type Views struct {
	Problems *problems.Finder
	Waiting  func(v *state.View, service string) core.Waits // what the planner of a service waits for
	Now      func() time.Time
}

// Service joins a service with its instances and its newest rollout.
func (h Views) Service(v *state.View, svc core.Service) core.ServiceView {
	out := core.ServiceView{Service: svc, Membership: state.MembershipOf(v, svc.Name)}
	if rev, ok := state.Revisions.Get(v, core.RevisionID(svc.Name, max(svc.Active, svc.Revision))); ok {
		out.Routes = rev.Spec.Routes
	}
	declared, _ := state.Revisions.Get(v, core.RevisionID(svc.Name, cmp.Or(svc.Revision, svc.Revisions)))
	out.Project = declared.Spec.Project
	serving := state.ServingOf(v, &svc)
	out.Running, out.Healthy, out.Drifts = serving.Running, serving.Healthy, serving.Drifts
	for _, inst := range serving.Unwell {
		if t, is := troubleOf(inst.Instance, inst.Status.InstanceStatus); is {
			out.Troubles = append(out.Troubles, t)
		}
	}
	if newest, rolled := state.Rollouts.Get(v, core.RolloutID(svc.Name, svc.Rollouts)); rolled {
		view := h.Rollout(v, newest)
		out.Rollout = &view
	}
	out.AsOf, out.Waiting = h.Problems.AsOf(), h.Problems.WaitsFor(v, &svc)
	for _, x := range state.Violations.By(v, state.ByService, svc.Name) {
		out.Violations = append(out.Violations, x)
	}
	if settings, ok := state.Scalings.Get(v, svc.Name); ok {
		view := scaling.View(&svc, &settings, h.Now())
		out.Scaling = &view
	}
	if patching, ok := state.Patchings.Get(v, svc.Name); ok {
		out.Patching = &patching
	}
	return out
}

// Rollout joins a rollout with its progress.
func (h Views) Rollout(v *state.View, r core.Rollout) core.RolloutView {
	if rev, ok := state.Revisions.Get(v, core.RevisionID(r.Service, r.To)); ok {
		r.Steps = r.CompileSteps(&rev.Spec.Rollout)
	}
	out := core.RolloutView{Rollout: r}
	p := &out.Progress
	svc, ok := state.Services.Get(v, r.Service)
	if !ok {
		return out
	}
	p.Wanted = svc.Count
	countInstances(v, r, p)
	if r.Phase.Over() {
		return out
	}
	addConfirmations(v, r.Service, p)
	for _, c := range state.Checks.By(v, state.ByParent, r.ID()) {
		p.Passed += c.Passed
		p.Total += c.Total
	}
	if r.Phase == core.RolloutBaking {
		p.BakeUntil = r.PhaseAt.Add(r.Current().Pause.Std())
	}
	if c := r.Canary; r.Phase == core.RolloutCanary && !c.Since.IsZero() && c.Paused == "" && !r.Current().Manual {
		p.StepUntil = c.Since.Add(r.Current().Pause.Std())
	}
	if r.Phase == core.RolloutRetiring {
		p.KeepUntil = svc.KeepUntil
	}
	p.Undecided = h.Problems.BlockedBy(v)
	if p.Undecided == "" {
		p.Waits = h.Waiting(v, r.Service)
	} else {
		p.Waits = core.Waits{{Kind: core.WaitForOther, Text: p.Undecided}}
	}
	p.Waiting = p.Waits.Text()
	return out
}

func countInstances(v *state.View, r core.Rollout, p *core.Progress) {
	nodes, older, switching := map[string]bool{}, r.ServeToo(), r.Step(core.RolloutSwitching)
	fetches, standings := map[core.NodeFetch]bool{}, state.StandingsOf(v)
	for _, inst := range state.Instances.By(v, state.ByService, r.Service) {
		status, _ := standings.Of(&inst)
		switch {
		case inst.Revision != r.To && inst.Desired == core.DesiredRun && slices.Contains(older, inst.Revision):
			p.Left++
		case inst.Revision == r.From && inst.Desired == core.DesiredRun && status.Healthy && switching.Keep:
			p.Warm++
		case inst.Revision == r.To:
			if inst.Desired == core.DesiredRun && status.Runs {
				p.Created++
				nodes[inst.Node] = true
			}
			if inst.Desired == core.DesiredRun && status.Fetch != nil {
				fetches[core.NodeFetch{Node: inst.Node, Target: inst.Target, Fetch: *status.Fetch}] = true
			}
			if inst.Desired == core.DesiredRun && status.Healthy {
				p.Healthy++
			} else if t, is := troubleOf(inst, status.InstanceStatus); is && !r.Phase.Over() {
				p.Troubles = append(p.Troubles, t)
			}
		}
	}
	if switching.Replace && !r.SwitchedAt.IsZero() && !r.Phase.Over() {
		p.Replaced = min(p.Healthy, p.Wanted)
	}
	for n := range nodes {
		p.Nodes = append(p.Nodes, n)
	}
	slices.Sort(p.Nodes)
	p.Fetches = slices.SortedFunc(maps.Keys(fetches), func(a, b core.NodeFetch) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Target, b.Target), cmp.Compare(a.Done, b.Done))
	})
}

// troubleOf returns the problem that the agent has reported of an instance, if any.
func troubleOf(inst core.Instance, status core.InstanceStatus) (core.Trouble, bool) {
	t := core.Trouble{Instance: inst.ID, Node: inst.Node}
	switch {
	case status.Failure != nil:
		t.Message, t.Logs = status.Failure.Message, status.Failure.Logs
	case status.Unhealthy != "":
		t.Message, t.Logs = status.Unhealthy, status.SlowStart.Lines()
	default:
		return t, false
	}
	return t, true
}

// addConfirmations lists the traffic targets that have the current generations of a service's routes, and those that do
// not.
func addConfirmations(v *state.View, service string, p *core.Progress) {
	behind := map[string]bool{}
	for _, route := range state.Routes.By(v, state.ByService, service) {
		for _, nt := range trafficTargets(v, route.Spec) {
			status, ok := state.RouteStatuses.Get(v, core.RouteStatusID(route.Name, nt.Node, nt.Target.Name))
			name := nt.Node + "/" + nt.Target.Name
			behind[name] = behind[name] || !ok || status.Generation < route.Generation
		}
	}
	for name, late := range behind {
		if late {
			p.Pending = append(p.Pending, name)
		} else {
			p.Confirmed = append(p.Confirmed, name)
		}
	}
	sort.Strings(p.Pending)
	sort.Strings(p.Confirmed)
}

// trafficTargets returns the healthy targets that carry a route.
func trafficTargets(v *state.View, route core.RouteSpec) []core.NodeTarget {
	var out []core.NodeTarget
	for name, node := range state.Nodes.All(v) {
		for _, t := range node.Targets {
			if t.Kind == core.DriverTraffic && t.Healthy && route.IsCarriedBy(t.Driver, t.Name) {
				out = append(out, core.NodeTarget{Node: name, Target: t})
			}
		}
	}
	return out
}
