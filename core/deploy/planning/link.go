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

// linkOf returns the link of a service with its present callers, or nil if it has none.
func linkOf(r state.Reader, service string) *core.Link {
	callers := Callers(r, service)
	if len(callers) == 0 {
		return nil
	}
	return &core.Link{Callers: callers}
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
		if why := notServing(r, name, together); why != "" {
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
		return slices.ContainsFunc(rev.Spec.Calls, func(c core.Call) bool { return c.Service == service })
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
			changed := putLink(tx, view.Service.Name, core.Call{Service: call.Service})
			if putLink(tx, view.Service.Name, call) || changed {
				called = append(called, call.Service)
			}
		}
	}
	slices.Sort(called)
	return called
}

// putLink adds a caller to the link of a call, makes the link if there is none, and reports whether that changed
// anything.
func putLink(tx *state.Tx, caller string, call core.Call) bool {
	name, service := call.Link(), call.Service
	route, there := state.Routes.Get(tx, name)
	link := core.Link{Callers: []string{caller}, Revision: call.Revision}
	if there && !route.Removed {
		if slices.Contains(route.Spec.Link.Callers, caller) {
			return false
		}
		link.Callers = slices.Sorted(slices.Values(append(link.Callers, route.Spec.Link.Callers...)))
		route.Spec.Link = &link
	} else {
		svc, exists := state.Services.Get(tx, service)
		if !exists || svc.Deleting {
			return false
		}
		revision := cmp.Or(call.Revision, svc.Active, svc.Revision)
		rev, _ := state.Revisions.Get(tx, core.RevisionID(service, revision))
		spec, ok := rollout.LinkRoute(service, &rev.Spec, &link)
		if !ok {
			return false
		}
		spec.Name = name
		route = core.Route{Format: core.Format, Name: name, Service: service, Generation: route.Generation, Spec: spec}
	}
	route.Generation = max(route.Generation, tx.Seq(), state.RouteFloor(tx)) + 1
	state.Routes.Put(tx, name, route)
	return true
}
