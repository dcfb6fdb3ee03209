package planning

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// pinsOf returns the revisions of a service that instances of other services call, or soon may, each with its link. It
// adds their specs to the view.
func pinsOf(r state.Reader, v *rollout.View) (pins map[int]*core.Link) {
	for i := range v.Routes {
		link := v.Routes[i].Spec.Link
		if link == nil || link.Revision == 0 || pins[link.Revision] != nil {
			continue
		}
		held := holder{r: r, seen: map[core.Call]bool{}}
		if callers := held.callers(core.Call{Service: v.Service.Name, Revision: link.Revision}); len(callers) > 0 {
			if pins == nil {
				pins = map[int]*core.Link{}
			}
			pins[link.Revision] = withNeeds(r, core.Call{Service: v.Service.Name, Revision: link.Revision}, callers)
			AddSpec(r, v, link.Revision)
		}
	}
	return pins
}

// holder finds out which revisions are needed. Revisions that only call each other in a circle are not.
type holder struct {
	r    state.Reader
	seen map[core.Call]bool
}

// callers returns the services that have a needed revision which calls the given one.
func (h *holder) callers(call core.Call) (callers []string) {
	route, _ := state.Routes.Get(h.r, call.Link())
	if route.Spec.Link == nil || route.Removed {
		return nil
	}
	for _, caller := range route.Spec.Link.Callers {
		used, own := revisionsInUse(h.r, caller)
		for _, revision := range used {
			rev, _ := state.Revisions.Get(h.r, core.RevisionID(caller, revision))
			if rev.Spec.Pin(call.Service) == call.Revision &&
				(slices.Contains(own, revision) || h.isHeld(core.Call{Service: caller, Revision: revision})) {
				callers = append(callers, caller)
				break
			}
		}
	}
	return callers
}

// isHeld reports whether a needed revision calls the given one.
func (h *holder) isHeld(call core.Call) bool {
	if h.seen[call] {
		return false
	}
	h.seen[call] = true
	return len(h.callers(call)) > 0
}

// revisionsInUse returns the revisions of a service that have instances or will have some. own are those that are in
// use for the service itself or its tasks, or drain, and not only because others call them.
func revisionsInUse(r state.Reader, service string) (used, own []int) {
	svc, exists := state.Services.Get(r, service)
	if !exists {
		return nil, nil
	}
	if !svc.Deleting {
		own = []int{svc.Active, svc.Revision, svc.Previous}
		if newest, _ := state.Rollouts.Get(r, core.RolloutID(service, svc.Rollouts)); !newest.Phase.Over() {
			own = append(own, newest.From, newest.To)
		}
	}
	for id, inst := range state.Instances.By(r, state.ByService, service) {
		status, _ := state.InstanceStatuses.Get(r, id)
		if (inst.Desired != core.DesiredRun || inst.Run != "") && status.Phase != core.InstanceGone {
			own = append(own, inst.Revision)
		}
		used = append(used, inst.Revision)
	}
	own = append(own, revisionsOfRuns(r, service)...)
	slices.Sort(own)
	own = slices.DeleteFunc(slices.Compact(own), func(revision int) bool { return revision == 0 })
	used = append(used, own...)
	slices.Sort(used)
	return slices.Compact(used), own
}

// revisionsOfRuns returns the revisions of a service's task runs that have not ended. They may wait for an attempt.
func revisionsOfRuns(r state.Reader, service string) (revisions []int) {
	for _, run := range state.TaskRuns.By(r, state.ByService, service) {
		if !run.State.Over() {
			revisions = append(revisions, run.Revision)
		}
	}
	return revisions
}
