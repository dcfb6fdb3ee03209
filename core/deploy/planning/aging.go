package planning

import (
	"cmp"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/state"
)

// Aging returns the ages of a service's instances; false if the service has no max_age.
func Aging(r state.Reader, service string) (patch.Aging, bool) {
	p, declared := state.Patchings.Get(r, service)
	svc, exists := state.Services.Get(r, service)
	if !declared || !exists || p.Spec.MaxAge <= 0 {
		return patch.Aging{}, false
	}
	a := patch.Aging{Service: service, Spec: &p.Spec, Count: svc.Count}
	newest, rolled := state.Rollouts.Get(r, core.RolloutID(service, svc.Rollouts))
	switch {
	case svc.Deleting:
		a.Busy = "it is being deleted"
	case rolled && !newest.Phase.Done():
		a.Busy = "rollout " + newest.ID() + " is in progress"
		a.Renewing = newest.EffectiveRequest().Action == core.RolloutForRenewal
	case svc.Unplaced != nil:
		a.Busy = "some of its instances have no room"
	}
	standings := state.StandingsOf(r)
	for id, inst := range state.Instances.By(r, state.ByService, service) {
		// The drain of a machine has no deadline. If one is blocked, the pool must not double, and empty all old ones.
		if inst.Desired == core.DesiredDrain && state.IsMachine(r, id) {
			a.Busy = cmp.Or(a.Busy, "machine "+id+" is being drained")
		}
		if inst.Revision != svc.Active || inst.Desired != core.DesiredRun {
			continue
		}
		now, _ := standings.Of(&inst)
		member, _ := state.Members.Get(r, inst.Node)
		a.Instances = append(a.Instances, patch.Aged{
			ID: id, Created: inst.Created, Healthy: now.Healthy,
			Replaced: inst.Reason != "" || member.Drain != nil || now.Drift != nil,
		})
	}
	return a, true
}
