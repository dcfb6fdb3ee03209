package rollout

import (
	"cmp"
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/turn"
)

// A member of an ensemble stops only in its turn. It gets its signal first, and leaves its links when it has ended,
// because it needs the other members to hand over. This is the exception to I5.

// driftSpread is how long a drifted primary waits for the nodes of the other members to find the same drift.
const driftSpread = 30 * time.Second

// Ensemble is the input about the ensemble of which the service is a member.
type Ensemble struct {
	turn.Ensemble
	Restoring bool // its data is being replaced, for which all members stop together
	Leaves    bool // it is the next to stop on its drained node
}

// IsFailingFirstStart reports whether a first rollout has lost an instance, and does not serve yet. That of a member
// ends when another member fails, instead of starting instances until its deadline.
func IsFailingFirstStart(r *core.Rollout) bool {
	return r.From == 0 && r.Phase == core.RolloutVerifying && r.Repeats != nil
}

// awaitsTurn is the gate. It reports whether the service is a member that must not stop now.
func (p *planner) awaitsTurn() bool {
	if p.v.Ensemble == nil || p.v.Ensemble.Restoring {
		return false
	}
	if p.service.Deleting || p.service.Active == 0 {
		return false
	}

	e := p.v.Ensemble.Ensemble
	e.Self.Stopped = p.service.Count == 0 // a command may just have changed it
	e.Asked = e.Self.Drained
	for i := range p.v.Instances { // all other causes prepare a successor first
		if created := p.v.Instances[i].Created; created.After(e.Asked) {
			e.Asked = created
		}
	}

	verdict := e.Spared(p.now)
	if verdict.Waits == "" {
		return false
	}

	p.out.RollCall, p.out.Turn = verdict.RollCall, "its turn: "+verdict.Waits
	p.addWait(core.Wait{Kind: core.WaitForEnsemble, Text: p.out.Turn})
	p.wakeAt(p.now.Add(awaitEvery))
	return true
}

// stopMember ends an instance of a member. One that is healthy waits for its turn, unless its machine shuts down.
func (p *planner) stopMember(i int, reason string) {
	inst := &p.v.Instances[i]
	if p.instance(i).Desired != core.DesiredRun {
		return
	}

	needsTurn := inst.Status.Healthy && !inst.Status.Shutdown
	if !needsTurn || !p.awaitsTurn() {
		p.destroy(i, reason)
	}
}

// awaitsDriftOfOthers reports whether an instance is a primary that has only just drifted.
func (p *planner) awaitsDriftOfOthers(inst *Instance) bool {
	drift := inst.Status.Drift
	if p.v.Ensemble == nil || !p.v.Ensemble.Self.Primary {
		return false
	}
	if drift == nil || p.isReplacementAsked(inst) || p.now.Sub(drift.Since).Abs() >= driftSpread {
		return false
	}

	p.wakeAt(drift.Since.Add(driftSpread))
	return true
}

// reconcileMember stops a member in place for the drain of its node, and says what its live snapshot waits for.
func (p *planner) reconcileMember() {
	e := p.v.Ensemble
	if e == nil {
		return
	}
	if why := e.FreezeWaits(p.now); why != "" && !e.Self.Snapshot.IsZero() {
		p.out.Turn = "the turn of its volume snapshot: " + why
		p.addWait(core.Wait{Kind: core.WaitForEnsemble, Text: p.out.Turn})
	}
	if e.Self.Drained.IsZero() || len(p.v.Instances) == 0 {
		return
	}

	if !e.Leaves {
		p.wait("the other instances of node %s, which stop first", e.Self.Node)
		p.wakeAt(p.now.Add(awaitEvery))
		return
	}
	for i := range p.v.Instances {
		p.stopMember(i, "node "+e.Self.Node+" is drained, and the member stays there")
	}
}

// pauseDeadline takes the deadline from the rollout of a member while that waits for its turn or for its node.
func (p *planner) pauseDeadline(r *core.Rollout, isPrepared bool) {
	switch e := p.v.Ensemble; {
	case e == nil:
	case isPrepared, e.Self.Away, !e.Self.Drained.IsZero():
		r.Deadline = time.Time{}
	case r.Deadline.IsZero():
		r.Deadline = p.now.Add(progressTimeout(p.v.spec(r.To)))
	}
}

// unreadyMember says why the service is a member that is not ready; empty: it is none, or ready.
func (p *planner) unreadyMember() string {
	if e := p.v.Ensemble; e != nil && !e.Self.Ready && p.service.Count > 0 {
		return e.Self.Awaited()
	}
	return ""
}

// awaitsMembers reports whether a bake that is over must wait for members to be ready again. If that takes too long,
// the rollout rolls back.
func (p *planner) awaitsMembers(r *core.Rollout) bool {
	if p.v.Ensemble == nil || p.service.Count == 0 {
		return false
	}
	why := p.v.Ensemble.Unsettled(r.Started)
	if why == "" {
		return false
	}

	limit := p.recreateTimeout(r)
	deadline := r.ConfirmedAt.Add(r.Current().Pause.Std() + limit)
	if !p.now.Before(deadline) {
		r.AskAbort(core.RolloutAbort{Cause: core.AbortedByFailure}, fmt.Sprintf("%s after the bake, %s", limit, why))
	}
	p.addWait(core.Wait{Kind: core.WaitForEnsemble, Text: "its ensemble: " + why})
	p.wakeAt(deadline)
	return true
}

// linkMember leads the links of a member to its instance, from its start to its end. They never hold a call: the
// caller has other members to ask.
func (p *planner) linkMember(desired map[string]core.Route) {
	if p.v.Ensemble == nil {
		return
	}

	for name, route := range desired {
		if route.Spec.Link == nil || route.Removed {
			continue
		}

		route.Hold = nil
		for i := range p.v.Instances {
			inst := &p.v.Instances[i]
			address := inst.Status.Addresses[cmp.Or(p.v.routeSpec(inst.Revision, name), &route.Spec).Port]
			if address != "" && !inst.Status.Phase.Over() && !p.v.isNodeRemoved(inst) {
				route.Pools = withEndpoints(nil, inst.Revision, []core.Endpoint{{Instance: inst.ID, Address: address, Early: true}})
			}
		}
		desired[name] = route
	}
}
