package planning

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// LinkOf returns the link of a service with its present callers, or nil if it has none.
func LinkOf(r state.Reader, service string) *core.Link {
	callers := Callers(r, service)
	if len(callers) == 0 {
		return nil
	}
	return withNeeds(r, core.Call{Service: service}, callers)
}

// withNeeds returns the link of a call, with those of its stored port links that the callers still need. PutLinks adds
// new ones.
func withNeeds(r state.Reader, call core.Call, callers []string) *core.Link {
	route, _ := state.Routes.Get(r, call.Link())
	isNeeded := func(needs func(*core.Spec) bool) bool {
		return slices.ContainsFunc(callers, func(caller string) bool { return usesSpec(r, caller, needs) })
	}
	link := &core.Link{Callers: callers, Revision: call.Revision}
	link.Named = route.Spec.Link.Named && isNeeded(hasName(call.Service))
	for _, port := range route.Spec.Link.Ports {
		if isNeeded(callsPort(call.Service, port)) {
			link.Ports = append(link.Ports, port)
		}
	}
	if link.HasPortLinks() || route.Spec.Link.LastPort != "" {
		link.LastPort = route.Spec.Port
	}
	return link
}

func hasName(service string) func(*core.Spec) bool {
	return func(s *core.Spec) bool { return s.HasNameFor(service) }
}

func callsPort(service, port string) func(*core.Spec) bool {
	return func(s *core.Spec) bool { return slices.Contains(s.CalledPorts(service), port) }
}

// Callers returns the services that call a service.
func Callers(r state.Reader, service string) (callers []string) {
	route, ok := state.Routes.Get(r, core.LinkName(service))
	if !ok || route.Spec.Link == nil || route.Removed {
		return nil
	}
	for _, caller := range route.Spec.Link.Callers {
		if Calls(r, caller, service) {
			callers = append(callers, caller)
		}
	}
	return callers
}

// awaited returns what a service waits for before its first instances start, also the first ones after a restore.
func awaited(r state.Reader, v *rollout.View) []string {
	switch {
	case v.Service.Active != 0:
		return AwaitedAfterRestore(r, &v.Service)
	case v.Rollout == nil || v.Specs[v.Rollout.To] == nil:
		return nil
	}
	return missingDependencies(r, v.Specs[v.Rollout.To], v.Rollout.Environment)
}

// AwaitedAfterRestore returns what the instances of a service wait for during a recovery. They wait until
// RestoreWaitEnd at most.
func AwaitedAfterRestore(r state.Reader, svc *core.Service) []string {
	if state.CurrentRecovery(r).Approved.IsZero() || svc.Count == 0 || svc.Deleting {
		return nil
	}
	return missingDependencies(r, activeSpec(r, svc.Name), nil)
}

// RestoreWaitEnd returns until when a service waits for healthy instances after the approval of a recovery: its routes
// for its own, and its instances for those of depends_on. It is zero without an approved recovery.
func RestoreWaitEnd(r state.Reader, service string) time.Time {
	approved := state.CurrentRecovery(r).Approved
	if approved.IsZero() {
		return approved
	}
	return approved.Add(activeSpec(r, service).Rollout.ProgressDeadline.Std())
}

// missingDependencies says why each service of depends_on that does not serve does not.
func missingDependencies(r state.Reader, spec *core.Spec, together *core.EnvironmentRollout) (waits []string) {
	for _, name := range spec.DependsOn {
		if why := notServing(r, name, together); why != "" && !state.CanDoWithout(r, spec.DependsOn, name, nil) {
			waits = append(waits, fmt.Sprintf("service %s, which %s", name, why))
		}
	}
	return waits
}

// awaitedAfter returns what a service waits for in the transaction of a change; v has the change. The same transaction
// may still change the services on which it depends. So a first rollout starts nothing there, neither instances nor
// tasks, and leaves that to the leader.
func awaitedAfter(v *rollout.View, change *rollout.Change) []string {
	if r := change.Begun; r != nil && r.From == 0 && v.Specs[r.To] != nil {
		return v.Specs[r.To].DependsOn
	}
	return v.Awaits
}

// notServing says why a service does not serve; empty if it does. If it switches together with the waiting service, it
// cannot get traffic before that one runs. Then a healthy instance of its new revision is enough.
func notServing(r state.Reader, name string, together *core.EnvironmentRollout) string {
	svc, there := state.Services.Get(r, name)
	revision := svc.Active
	newest, _ := state.Rollouts.Get(r, core.RolloutID(name, svc.Rollouts))
	if together != nil && newest.Environment != nil && newest.Environment.ID() == together.ID() {
		revision = newest.To
	}
	switch {
	case !there || svc.Deleting:
		return "does not exist"
	case revision == 0:
		return "has not started yet"
	case svc.Count == 0:
		return "" // it starts with the first request, or an operator has stopped it
	}
	for id, inst := range state.Instances.By(r, state.ByService, name) {
		if status, _ := state.InstanceStatuses.Get(r, id); inst.Revision == revision &&
			inst.Desired == core.DesiredRun && status.Healthy {
			return ""
		}
	}
	return "has no healthy instance"
}

// Calls reports whether instances of a service call another one, or soon may.
func Calls(r state.Reader, caller, service string) bool {
	return usesSpec(r, caller, func(s *core.Spec) bool {
		return slices.ContainsFunc(s.Calls, func(c core.Call) bool { return c.Service == service })
	})
}

// usesSpec reports whether a service has instances whose spec matches, or soon may.
func usesSpec(r state.Reader, caller string, matches func(*core.Spec) bool) bool {
	svc, ok := state.Services.Get(r, caller)
	if !ok {
		return false
	}
	checked := map[int]bool{0: true}
	calls := func(revision int) bool {
		if checked[revision] {
			return false
		}
		checked[revision] = true
		rev, _ := state.Revisions.Get(r, core.RevisionID(caller, revision))
		return matches(&rev.Spec)
	}
	newest, _ := state.Rollouts.Get(r, core.RolloutID(caller, svc.Rollouts))
	if calls(svc.Active) || calls(svc.Revision) || calls(svc.Previous) ||
		!newest.Phase.Over() && (calls(newest.From) || calls(newest.To)) {
		return true
	}
	for _, inst := range state.Instances.By(r, state.ByService, caller) { // some may still drain
		if calls(inst.Revision) {
			return true
		}
	}
	return slices.ContainsFunc(revisionsOfRuns(r, caller), calls)
}

// PutLinks writes the missing links to the services that a service calls, and returns the names of those services.
// Their planners then keep the links.
func PutLinks(tx *state.Tx, view *rollout.View) (called []string) {
	if view.Service.Deleting {
		return nil
	}
	for _, spec := range view.Specs {
		for _, call := range spec.Calls {
			if !Calls(tx, view.Service.Name, call.Service) {
				continue
			}
			needs := needsOf(tx, view.Service.Name, spec, call.Service)
			changed := putLink(tx, core.Call{Service: call.Service}, needs)
			if putLink(tx, call, needs) || changed {
				called = append(called, call.Service)
			}
		}
	}
	slices.Sort(called)
	return slices.Compact(called)
}

// needsOf returns what a spec of a caller needs of the link to a service. It leaves out what withNeeds would remove.
func needsOf(r state.Reader, caller string, s *core.Spec, service string) core.Link {
	link := core.Link{Callers: []string{caller}, Named: s.HasNameFor(service) && usesSpec(r, caller, hasName(service))}
	for _, port := range s.CalledPorts(service) {
		if usesSpec(r, caller, callsPort(service, port)) {
			link.Ports = append(link.Ports, port)
		}
	}
	return link
}

// putLink adds a caller and its needs to the main link of a call, makes the link if there is none, and reports whether
// that changed anything.
func putLink(tx *state.Tx, call core.Call, link core.Link) bool {
	name, service := call.Link(), call.Service
	route, there := state.Routes.Get(tx, name)
	link.Revision = call.Revision
	if there && !route.Removed {
		old := route.Spec.Link
		union := func(a, b []string) []string { return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b)))) }
		link.Callers, link.Ports = union(link.Callers, old.Callers), union(link.Ports, old.Ports)
		link.Named, link.LastPort = link.Named || old.Named, old.LastPort
		if len(link.Callers) == len(old.Callers) && len(link.Ports) == len(old.Ports) && link.Named == old.Named {
			return false
		}
		route.Spec.Link = &link
	} else {
		svc, exists := state.Services.Get(tx, service)
		if !exists || svc.Deleting {
			return false
		}
		revision := cmp.Or(call.Revision, svc.Active, svc.Revision)
		rev, _ := state.Revisions.Get(tx, core.RevisionID(service, revision))
		specs := rollout.LinkRoutes(service, &rev.Spec, &link)
		if len(specs) == 0 {
			return false
		}
		route = core.Route{Format: core.Format, Name: name, Service: service, Generation: route.Generation, Spec: specs[0]}
	}
	route.Generation = max(route.Generation, state.RouteClock(tx, tx.Seq())) + 1
	state.Routes.Put(tx, name, route)
	return true
}
