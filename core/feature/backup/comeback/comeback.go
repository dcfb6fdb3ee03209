// Package comeback judges the restore of a site: what the new machine lacks, and whether each service that served at
// the backup serves again.
package comeback

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

const (
	// maxFailures is how many instances of a service may fail in a row, as in a drill.
	maxFailures = 3
	// uncheckedFor is how long an instance without health checks must run.
	uncheckedFor = 2 * time.Second
)

// Judge looks at a restored cluster from one node. All fields are required.
type Judge struct {
	View *state.View
	Node string
	Now  time.Time
	// CheckSources refuses the sources that the node does not allow.
	CheckSources func(service string, declared []core.VolumeSpec) error
}

// Services returns the services that must serve, sorted by name.
func (j *Judge) Services() []core.RestoredService {
	all := []core.RestoredService{}
	for name, svc := range state.Services.All(j.View) {
		spec := state.ServingSpec(j.View, name)
		if !j.mustServe(&svc, spec) {
			continue
		}

		s := core.RestoredService{
			Service: name, Revision: svc.Active, Lacks: j.findLacks(name, spec),
			Deadline: max(spec.Rollout.ProgressDeadline, spec.Rollout.StartDeadline),
		}
		s.Problem, s.Stuck = j.judgeInstances(&svc, spec)
		if s.Problem == "" {
			s.Problem, s.Stuck = j.judgeRoutes(&svc, spec)
		}
		if len(s.Lacks) > 0 && (s.Problem != "" || svc.Count == 0) {
			s.Problem, s.Stuck = strings.Join(s.Lacks, "; "), true
		}
		if target := j.pausedTarget(spec); target != "" {
			s.Problem, s.Stuck = "target "+target+" is paused until `instar target resume`", true
		}
		all = append(all, s)
	}

	j.followNeeds(all)
	return all
}

// mustServe leaves out the services that were failing at the backup, and those that an operator has stopped.
func (j *Judge) mustServe(svc *core.Service, spec *core.Spec) bool {
	repository, _ := state.BackupRepository(j.View) // without one, no service is excused
	if svc.Active == 0 || svc.Deleting || slices.Contains(repository.RestoredDown, svc.Name) {
		return false
	}
	return svc.Count > 0 || spec.EveryNode || state.Scalings.Seq(j.View, svc.Name) != 0
}

// pausedTarget returns a shared target of a service that the restored cluster does not control yet; empty: none.
func (j *Judge) pausedTarget(spec *core.Spec) string {
	for id, lease := range state.Leases.All(j.View) {
		isUsed := spec.Compute.Driver == lease.Driver && cmp.Or(spec.Compute.Target, lease.Target) == lease.Target
		if lease.Kind == string(core.DriverTraffic) {
			isUsed = slices.ContainsFunc(spec.Routes, func(r core.RouteSpec) bool {
				return r.IsCarriedBy(lease.Driver, lease.Target)
			})
		}
		if isUsed && lease.Paused && !lease.GivenUp {
			return id
		}
	}
	return ""
}

func (j *Judge) judgeInstances(svc *core.Service, spec *core.Spec) (problem string, isStuck bool) {
	serving := state.ServingOf(j.View, svc)
	if vol, isLost := state.LostVolume(j.View, svc); isLost {
		return "volume " + vol.ID() + " is not restored", true
	}
	if spec.EveryNode && svc.Count == 0 {
		return "no node can run it", true
	}

	failing, awaited := cmp.Or(svc.Backoff, &core.Backoff{}), j.awaited(svc)
	healthy := fmt.Sprintf("%d of %d instances are healthy", serving.Healthy, svc.Count)
	switch {
	case serving.Healthy >= svc.Count && (len(spec.Health) > 0 || j.isSteady(svc.Name)):
		return state.WhyMemberLags(j.View, svc.Name), false
	case svc.Unplaced != nil:
		return healthy + ": " + svc.Unplaced.Reason, true
	case len(awaited) > 0:
		return "it waits for " + strings.Join(awaited, "; "), false
	case failing.Until.After(j.Now): // otherwise the next instance may succeed
		isPermanent := failing.Last != nil && failing.Last.Permanent
		return "it does not start: " + failing.Reason, isPermanent || failing.Failures >= maxFailures
	case len(serving.Unwell) > 0 && serving.Unwell[0].Status.Unhealthy != "":
		return healthy + ": " + serving.Unwell[0].Status.Unhealthy, false
	}
	return healthy, false
}

// awaited says which services must serve before a service gets its first instance.
func (j *Judge) awaited(svc *core.Service) []string {
	if !j.Now.Before(planning.RestoreWaitEnd(j.View, svc.Name)) || state.ServingOf(j.View, svc).Running > 0 {
		return nil
	}
	return planning.AwaitedAfterRestore(j.View, svc)
}

// isSteady reports whether the healthy instances of a service have outlived a program that exits at its start.
func (j *Judge) isSteady(service string) bool {
	for id := range state.Instances.By(j.View, state.ByService, service) {
		status, _ := state.InstanceStatuses.Get(j.View, id)
		if status.Healthy && j.Now.Sub(status.HealthySince).Abs() < uncheckedFor {
			return false
		}
	}
	return true
}

// judgeRoutes ignores the generations from before the restore, whose statuses came with the backup.
func (j *Judge) judgeRoutes(svc *core.Service, spec *core.Spec) (problem string, isStuck bool) {
	for _, declared := range spec.Routes {
		route, _ := state.Routes.Get(j.View, declared.Name)
		sends := slices.ContainsFunc(route.Pools, func(p core.Pool) bool { return p.Weight > 0 && len(p.Endpoints) > 0 })
		if route.Generation <= state.RouteFloor(j.View) || !sends && svc.Count > 0 {
			return "route " + declared.Name + " has no instance yet", false
		}

		isCarried, failure := false, ""
		for _, status := range state.RouteStatuses.By(j.View, state.ByParent, route.Name) {
			isCarried = isCarried || status.Generation >= route.Generation
			if status.Node == j.Node {
				failure = cmp.Or(failure, status.Failure)
			}
		}
		switch {
		case failure != "":
			return "route " + declared.Name + " fails: " + failure, true
		case !isCarried:
			return "route " + declared.Name + " is not in effect", false
		}
	}
	return "", false
}

// followNeeds corrects the verdicts by those about other services. Many programs exit while a service that they call
// is still starting. And one that waits for a service which cannot start is stuck, too.
func (j *Judge) followNeeds(all []core.RestoredService) {
	starting := map[string]bool{}
	for _, s := range all {
		starting[s.Service] = s.Problem != "" && !s.Stuck
	}

	for range all { // the longest chain
		isChanged := false
		for i := range all {
			if s := &all[i]; starting[s.Service] && j.awaitsInVain(s.Service, starting) {
				s.Stuck, starting[s.Service], isChanged = true, false, true
			}
		}
		if !isChanged {
			break
		}
	}

	for i := range all {
		needs := state.Needs(state.ServingSpec(j.View, all[i].Service))
		if slices.ContainsFunc(needs, func(name string) bool { return starting[name] }) {
			all[i].Stuck = false
		}
	}
}

func (j *Judge) awaitsInVain(service string, starting map[string]bool) bool {
	svc, _ := state.Services.Get(j.View, service)
	isWaiting := len(j.awaited(&svc)) > 0
	isStarting := func(name string) bool { return starting[name] }
	return isWaiting && !slices.ContainsFunc(state.ServingSpec(j.View, service).DependsOn, isStarting)
}
