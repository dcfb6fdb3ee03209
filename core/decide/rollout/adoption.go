package rollout

import (
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
)

// The copy of an original takes as long as its size demands, so it does not count for any deadline.

// isAdopting reports whether the node of an instance copies an original for it now.
func (p *planner) isAdopting(inst *Instance) bool {
	isWanted := inst.Desired == core.DesiredRun && inst.Status.Phase == core.InstanceCreating
	isCopying := inst.Status.Adoption != nil && inst.Status.Adoption.Ended.IsZero()
	return isWanted && isCopying && p.v.node(&inst.Instance).State < NodeDown
}

// afterAdoption returns a deadline, moved so that an instance has the time allowed after its data was copied.
func (p *planner) afterAdoption(inst *Instance, deadline time.Time, allowed time.Duration) time.Time {
	if inst.Status.Adoption == nil {
		return deadline
	}

	ended := inst.Status.Adoption.Ended
	if p.isAdopting(inst) {
		ended = p.now
	}
	if late := ended.Add(allowed); late.After(deadline) {
		return late
	}
	return deadline
}

// afterAdoptions is afterAdoption for all instances that a rollout has created.
func (p *planner) afterAdoptions(r *core.Rollout, deadline time.Time) time.Time {
	allowed := progressTimeout(p.v.spec(r.To))
	if r.Recreate {
		allowed = p.recreateTimeout(r)
	}

	for i := range p.v.Instances {
		if inst := &p.v.Instances[i]; inst.Revision == r.To && !inst.Status.Phase.Over() {
			deadline = p.afterAdoption(inst, deadline, allowed)
		}
	}
	return deadline
}

// adoptionDetail describes a copy for which a revision waits, after a semicolon; empty if there is none.
func (p *planner) adoptionDetail(revision int) string {
	for i := range p.v.Instances {
		inst := &p.v.Instances[i]
		if inst.Revision != revision || !p.isAdopting(inst) {
			continue
		}

		progress := inst.Status.Adoption
		text := fmt.Sprintf("; node %s copies %s", inst.Node, progress.Source)
		if progress.Done > 0 {
			text += fmt.Sprintf(": %d of %d MiB", progress.Done>>20, max(progress.Done, progress.Total)>>20)
		}
		return text
	}
	return ""
}
