package rollout

import (
	"cmp"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// The instances of a pool are machines, on which the instances of other services run. Those take the place of requests:
// a machine drains until they have left, and a new revision has failed if they cannot run on its machines.

// certainAfter is how often a service must have failed on new machines until their revision counts as the cause.
const certainAfter = 3

// Pool is what the planner knows of the nodes of a pool. It is the zero value for any other service.
type Pool struct {
	// Machines are those that are members of the cluster, by the id of their instance.
	Machines map[string]Machine
	// Troubles are those of the pool's services since the rollout in progress has begun.
	Troubles []Trouble
	// Arrivals are the instances of services that have not become healthy yet on a machine of the new revision.
	Arrivals []Arrival
}

// Machine is the node of an instance.
type Machine struct {
	IsDown bool
	// Holds says what must leave the node before the machine ends; empty: it is drained, and has no instances.
	Holds string
	// Rank orders the machines by their load. The emptiest has 0.
	Rank int
}

// Trouble is a service that does not get onto the new machines.
type Trouble struct {
	Since    time.Time
	Failures int // of its instances there; 0: they have no place
	Cause    core.Failure
}

// Arrival is an instance of a service that starts on a machine.
type Arrival struct {
	Instance string
	Since    time.Time
}

func (v *View) isMachineDown(inst *Instance) bool { return v.Pool.Machines[inst.ID].IsDown }

// machineLag says why a draining machine cannot be destroyed yet; empty if it can. A node that answers has no deadline,
// because its instances serve. One that is down must end, so that what must run once can start elsewhere.
func (p *planner) machineLag(inst *Instance) string {
	if m := p.v.Pool.Machines[inst.ID]; !m.IsDown {
		return m.Holds
	}
	return ""
}

// drainingMachine says what a machine of the pool waits for that should end; empty: there is none.
func (p *planner) drainingMachine() string {
	for i := range p.v.Instances {
		inst := &p.v.Instances[i]
		isDraining := p.instance(i).Desired == core.DesiredDrain && !inst.Status.Phase.Over()
		if why := p.machineLag(inst); isDraining && why != "" {
			return "machine " + inst.ID + ": " + why
		}
	}
	return ""
}

// drainDownMachines ends the machines whose nodes are down, without waiting for a replacement. Until a machine is gone,
// the services that must run once wait for it, and its replacement may have no room.
func (p *planner) drainDownMachines() {
	for i := range p.v.Instances {
		inst := &p.v.Instances[i]
		isRunning := p.instance(i).Desired == core.DesiredRun && !inst.Status.Phase.Over()
		if isRunning && p.v.isMachineDown(inst) && p.v.node(&inst.Instance).State == NodeReady {
			p.keepFailure(i)
			p.countFailure(i)
			p.drain([]int{i}, "its node is down")
		}
	}
}

// takeBackMachines ends the drain of the machines that a rolling step needs again, and reports whether there are any.
// They still run, and use up the surge. Their instances may be just those that cannot move to the other revision.
func (p *planner) takeBackMachines(r *core.Rollout) (hasChanged bool) {
	revision, count := p.replacingRevision(r)
	missing := count - p.group(revision).expected()
	for _, i := range p.group(revision).of(classStopping) {
		inst := p.instance(i)
		_, isMember := p.v.Pool.Machines[inst.ID]
		isUsable := isMember && inst.Desired == core.DesiredDrain && p.isServing(&p.v.Instances[i])
		if missing <= 0 || !isUsable {
			continue
		}
		if p.v.node(&inst).DrainReason != "" || !p.wasSuperseded(r, &inst) {
			continue
		}

		inst.Desired, inst.Reason = core.DesiredRun, ""
		inst.Drain, inst.Left = time.Time{}, 0
		p.changed[i] = inst
		missing--
		hasChanged = true
	}
	return hasChanged
}

// wasSuperseded reports whether a machine drains because of another revision. One that a rolling step has drained for
// its own faults must not come back in the same step.
func (p *planner) wasSuperseded(r *core.Rollout, inst *core.Instance) bool {
	if r.Phase == core.RolloutRollingBack {
		return !inst.Drain.After(r.PhaseAt)
	}
	return inst.Drain.Before(r.Started)
}

// hasSettled reports whether the old machines of a rolling step are empty, and the services work on the new ones.
func (p *planner) hasSettled(r *core.Rollout) bool {
	if why := p.drainingMachine(); why != "" {
		p.wait("%s", why)
		return false
	}
	if r.Phase == core.RolloutRollingBack || r.Kind == core.RolloutRollback {
		return true // there is nothing better to go to
	}

	if len(p.v.Pool.Troubles) > 0 {
		p.wait("%s", p.v.Pool.Troubles[0].Cause.Message)
		return false
	}

	// What must run once has left its old machine before it starts on the new one.
	for _, arrival := range p.v.Pool.Arrivals {
		if late := arrival.Since.Add(progressTimeout(p.v.spec(r.To))); p.now.Before(late) {
			p.wakeAt(late)
			p.wait("%s is not healthy yet on its new machine", arrival.Instance)
			return false
		}
	}
	return true
}

// poolFailure says why the services of a pool cannot run on its new revision; nil: nothing shows that yet.
func (p *planner) poolFailure(r *core.Rollout) *core.Failure {
	if r.Kind == core.RolloutRollback || r.From == 0 {
		return nil
	}
	for _, t := range p.v.Pool.Troubles {
		late := t.Since.Add(progressTimeout(p.v.spec(r.To)))
		if t.Failures >= certainAfter || !p.now.Before(late) {
			return &t.Cause
		}
		p.wakeAt(late)
	}
	return nil
}

// emptiestFirst sorts machines so that the end of the first moves the least.
func (p *planner) emptiestFirst(indexes []int) []int {
	return slices.SortedStableFunc(slices.Values(indexes), func(a, b int) int {
		machines := p.v.Pool.Machines
		return cmp.Compare(machines[p.v.Instances[a].ID].Rank, machines[p.v.Instances[b].ID].Rank)
	})
}
