package planning

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/scale"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/targets"
)

// View reads the input of the planner for a service; false if the service does not exist. seq is the sequence number of
// r.
func View(r state.Reader, name string, seq uint64) (rollout.View, bool) {
	return ViewWith(r, name, seq, func(expected int) []rollout.Instance { return Instances(r, name, expected) })
}

// ViewWith is View with another function that reads the instances. Its argument is the expected number of instances.
func ViewWith(
	r state.Reader, name string, seq uint64, instances func(expected int) []rollout.Instance,
) (rollout.View, bool) {
	v := rollout.View{Seq: seq, Specs: map[int]*core.Spec{}, Computes: ComputeTargets(r)}
	var ok bool
	v.Service, ok = state.Services.Get(r, name)
	if !ok {
		return v, false
	}
	if n := v.Service.Rollouts; n > 0 {
		if newest, ok := state.Rollouts.Get(r, core.RolloutID(name, n)); ok {
			v.Rollout = &newest
			for _, c := range state.Checks.By(r, state.ByParent, newest.ID()) {
				v.Checks = append(v.Checks, c)
			}
			if verdict, ok := state.Verdicts.Get(r, newest.ID()); ok {
				v.Verdict = &verdict
			}
			AddSpec(r, &v, newest.From)
			AddSpec(r, &v, newest.To)
			v.OthersStarting = rollout.NeedsOthers(&newest) && isOtherStarting(r, name)
		}
	}
	AddSpec(r, &v, v.Service.Active)
	AddSpec(r, &v, v.Service.Revision)
	expected := v.Service.Count
	if v.Rollout != nil {
		expected += v.Rollout.FromCount
	}
	v.Instances = instances(expected)
	for i := range v.Instances {
		AddSpec(r, &v, v.Instances[i].Revision)
	}
	for _, route := range state.Routes.By(r, state.ByService, name) {
		with := rollout.Route{Route: route}
		for _, s := range state.RouteStatuses.By(r, state.ByParent, route.Name) {
			with.Statuses = append(with.Statuses, s)
		}
		v.Routes = append(v.Routes, with)
	}
	v.PreviewHost = previewHostOf(r, name)
	v.Handover, v.Forbids = readHandover(r, &v), forbidsOf(r, &v)
	v.FromBlocked = isFromBlocked(r, &v)
	v.Link = LinkOf(r, name)
	v.Awaits, v.Pins = awaited(r, &v), pinsOf(r, &v)
	if scaling, ok := state.Scalings.Get(r, name); ok {
		v.Scaling, v.Schedules = &scaling, scale.Schedules{Spec: &scaling.Spec}
	}
	for _, run := range state.TaskRuns.By(r, state.ByService, name) {
		v.Runs = append(v.Runs, run)
	}
	v.Data, v.Turn = readData(r, &v), readTurn(r, &v)
	v.Shutdown, v.Counting = readShutdown(r, &v), readCounting(r, &v)
	v.Targets, v.Nodes, v.Shared = trafficTargets(r), nodesOf(r), state.SharedTargets(r)
	v.Pool = readPool(r, &v)
	readEnsemble(r, &v)
	keepDrainedNodeOpen(r, &v)
	v.Paused = targets.WhyPaused(r, name)
	v.Floor, v.KeepRoutesUntil = readRestoreLimits(r, &v)
	return v, true
}

// isOtherStarting reports whether a rollout of another service is starting instances.
func isOtherStarting(r state.Reader, service string) bool {
	for name, svc := range state.Services.All(r) {
		newest, ok := state.Rollouts.Get(r, core.RolloutID(name, svc.Rollouts))
		if ok && name != service && !svc.Deleting && rollout.IsStarting(&newest) {
			return true
		}
	}
	return false
}

// AddSpec adds the spec of a revision to a view, unless revision is 0.
func AddSpec(r state.Reader, v *rollout.View, revision int) {
	if revision == 0 || v.Specs[revision] != nil {
		return
	}
	if rev, ok := state.Revisions.Get(r, core.RevisionID(v.Service.Name, revision)); ok {
		v.Specs[revision] = &rev.Spec
	}
}

// readRestoreLimits returns the limits for a service's routes after a restore: new generations are above floor, and
// until hold the service's routes stay as they are while too few instances are healthy.
func readRestoreLimits(r state.Reader, v *rollout.View) (floor uint64, hold time.Time) {
	floor = state.RouteFloor(r)
	if floor == 0 {
		return 0, time.Time{}
	}
	return floor, RestoreWaitEnd(r, v.Service.Name)
}
