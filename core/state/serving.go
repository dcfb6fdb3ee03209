package state

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// Serving is the state of the instances that must serve a service: those of the active revision, and in a rolling
// update also those that are replaced.
type Serving struct {
	Running int
	Healthy int
	Unwell  []UnwellInstance
	Drifts  core.DriftCauses
}

// UnwellInstance is an instance that is not healthy, or not yet.
type UnwellInstance struct {
	core.Instance
	Status Standing
}

// ServingOf returns the state of a service's instances. Callers must not change its lists.
func ServingOf(r Reader, svc *core.Service) Serving {
	stored, _ := Services.Get(r, svc.Name)
	if stored.Active != svc.Active || stored.Rollouts != svc.Rollouts || IsFrozen(r) { // then findings count, too
		return readServing(r, svc)
	}
	return derivedServing.Of(r, svc.Name)
}

var derivedServing = DerivePerService(readServing, derivedStandings.kinds...)

func readServing(r Reader, svc *core.Service) (out Serving) {
	newest, _ := Rollouts.Get(r, core.RolloutID(svc.Name, svc.Rollouts))
	revisions, standings := append(newest.ServeToo(), svc.Active), StandingsOf(r)
	for _, inst := range Instances.By(r, ByService, svc.Name) {
		if !slices.Contains(revisions, inst.Revision) || inst.Desired != core.DesiredRun {
			continue
		}
		status, _ := standings.Of(&inst)
		if status.Runs {
			out.Running++
			out.Drifts.Add(&status.InstanceStatus)
		}
		if status.Healthy {
			out.Healthy++
		} else {
			out.Unwell = append(out.Unwell, UnwellInstance{Instance: inst, Status: status})
		}
	}
	return out
}

// CurrentRollout returns the id of a service's rollout in progress; empty: there is none.
func CurrentRollout(r Reader, service string) string {
	svc, _ := Services.Get(r, service)
	if newest, ok := Rollouts.Get(r, core.RolloutID(service, svc.Rollouts)); ok && !newest.Phase.Done() {
		return newest.ID()
	}
	return ""
}
