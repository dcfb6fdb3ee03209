package rollout

import (
	"time"

	"github.com/instarhq/instar/core"
)

// Change is what a command of an operator changes.
type Change struct {
	Service core.Service
	Ended   *core.Rollout // the rollout in progress, with an end or a request to abort; nil: unchanged
	Begun   *core.Rollout // a new rollout; nil: none
	// Goal is the revision that has the traffic when a rollback or an abort is complete; 0: none.
	Goal int
	// Note says why nothing needs to change; empty if something changes.
	Note string
	// Warnings say what a rollback does that its caller may not expect.
	Warnings []string
}

// Scale changes the count, also that of a revision that a rollout is replacing. A warm revision does not grow.
func Scale(v View, count int) (Change, error) {
	if err := checkNotDeleted(&v); err != nil {
		return Change{}, err
	}
	if count < 0 {
		return Change{}, core.Errorf(core.CodeInvalid, "service %q cannot have %d instances", v.Service.Name, count).
			WithObject(core.KindService, v.Service.Name).WithHint("give a count of 0 or more")
	}
	if name := v.declaredName(); name != v.Service.Name && count > 1 {
		return Change{}, core.Errorf(core.CodeInvalid, "the size of the ensemble %q is fixed", name).
			WithObject(core.KindService, v.Service.Name).WithHint("the count is that of each member: 0 stops it, 1 starts it")
	}
	if v.limitCount(v.Service.Revision, count) != count {
		return Change{}, core.Errorf(core.CodeInvalid, "service %q cannot have %d instances: %s",
			v.Service.Name, count, core.SingleReason).
			WithObject(core.KindService, v.Service.Name).
			WithHint("declare it without instances = %q, and its volumes with shared = true, if several may run at "+
				"the same time", core.InstancesSingle)
	}
	c := Change{Service: v.Service}
	c.Service.Count = count
	r := v.currentRollout()
	if r == nil || r.From == 0 {
		return c, nil
	}

	ended := *r
	ended.FromCount = v.limitCount(r.From, count)
	if r.Phase == core.RolloutRetiring {
		ended.FromCount = min(ended.FromCount, r.FromCount)
	}
	if ended.FromCount != r.FromCount {
		c.Ended = &ended
	}
	return c, nil
}

// Delete deletes the service. The planner then removes its routes and instances. A rollout in progress ends.
func Delete(v View, now time.Time) Change {
	c := Change{Service: v.Service}
	c.Service.Deleting = true
	c.Service.Previous, c.Service.KeepUntil = 0, time.Time{}
	if r := v.currentRollout(); r != nil && !v.Service.Deleting {
		ended := *r
		enterPhase(&ended, core.RolloutSuperseded, "the service is deleted", now.UTC().Round(0))
		c.Ended = &ended
	}
	return c
}

// checkNotDeleted returns an error for a service that is being deleted.
func checkNotDeleted(v *View) error {
	if !v.Service.Deleting {
		return nil
	}
	return core.Errorf(core.CodeConflict, "service %q is being deleted", v.Service.Name).
		WithObject(core.KindService, v.Service.Name).
		WithHint("wait until `%s` no longer finds it, then apply again", core.Command("service show", v.Service.Name))
}
