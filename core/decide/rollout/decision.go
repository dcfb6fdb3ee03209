package rollout

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Decision is the planner's output. Service, Rollout and Routes must be written in one transaction, with as many
// Instances as fit. What does not fit may be written later or dropped: the next Plan decides it again.
type Decision struct {
	// Verb and Reason describe the transaction in the log: "rollout.switch".
	Verb   core.Verb
	Reason string

	Service *core.Service // the new value; nil: unchanged
	Rollout *core.Rollout // the new value; nil: unchanged
	Routes  []core.Route  // to write
	// Instances to write: they drain, are destroyed, or start after they had to wait. None returns to the desired state
	// run.
	Instances []core.Instance
	Create    []Create             // new instances; the caller chooses their ids and places
	Runs      []core.TaskRun       // to write: new runs of tasks, and runs that are cancelled
	Snapshot  *core.VolumeSnapshot // to write: the one that a rollout takes; nil: none
	Forget    []string             // ids of instances whose objects must be deleted, because nothing of them is left
	// RemoveRoutes are the names of routes whose objects must be deleted, because no data plane has them any more.
	RemoveRoutes []string
	// RemoveService: the objects of the service must be deleted, because all its instances and routes are gone.
	RemoveService bool
	// RollCall: the members of the service's ensemble must repeat their probes.
	RollCall bool

	// Wake is when Plan must be called again if nothing changes before; zero: not at all.
	Wake time.Time
	// Waiting says for users what the service waits for; empty: nothing. Waits has its parts.
	Waiting string
	Waits   core.Waits
	// Turn is the part of Waiting that is about the other members of an ensemble.
	Turn string
}

// Create asks for instances of a revision.
type Create struct {
	Revision int
	Count    int
	Waits    bool     // they are only prepared, and start later
	After    []string // instances that end before these start; the resources of those are free for these
	Avoid    []string // nodes that get them only if no other has room
	Node     string   // the only node that may get them; empty: any
}

// Empty reports whether there is nothing to write.
func (d *Decision) Empty() bool {
	return d.Service == nil && d.Rollout == nil && len(d.Routes) == 0 && len(d.Instances) == 0 && len(d.Create) == 0 &&
		len(d.Runs) == 0 && d.Snapshot == nil && !d.RollCall &&
		len(d.Forget) == 0 && len(d.RemoveRoutes) == 0 && !d.RemoveService
}

// phaseVerbs names the transactions that enter a phase.
var phaseVerbs = map[core.RolloutPhase]core.Verb{
	core.RolloutVerifying:   core.VerbRolloutVerify,
	core.RolloutApproving:   core.VerbRolloutAwaitApproval,
	core.RolloutCanary:      core.VerbRolloutCanary,
	core.RolloutSwitching:   core.VerbRolloutSwitch,
	core.RolloutBaking:      core.VerbRolloutBake,
	core.RolloutRetiring:    core.VerbRolloutRetire,
	core.RolloutSucceeded:   core.VerbRolloutSucceed,
	core.RolloutRollingBack: core.VerbRolloutRollBack,
	core.RolloutRolledBack:  core.VerbRolloutRolledBack,
	core.RolloutFailed:      core.VerbRolloutFail,
}

// setVerb names the transaction after its most important effect. The phase that moves traffic is more important than
// the phases that follow in the same transaction.
func (p *planner) setVerb() {
	d := &p.out
	for _, s := range p.entered {
		d.Verb, d.Reason = phaseVerbs[s.Phase], s.Note
		if s.Phase == core.RolloutSwitching || s.Phase == core.RolloutRollingBack {
			return
		}
	}
	if r := p.currentRollout(); d.Verb == "" && r != nil && r.Phase >= core.RolloutSwitching && r.Current().Replace &&
		len(d.Routes) > 0 && len(d.Instances) > 0 {
		d.Verb, d.Reason = core.VerbRolloutStep, english.CountOf(p.countRunning(replacedRevisions(r)),
			"instance must still be replaced", "instances must still be replaced")
		return
	}
	switch {
	case d.Verb != "":
	case d.RemoveService:
		d.Verb, d.Reason = core.VerbServiceRemove, "all its instances and routes are gone"
	case len(d.Create) > 0:
		d.Verb = core.VerbInstanceCreate
	case len(d.Runs) > 0:
		d.Verb, d.Reason = core.VerbTaskRun, d.Runs[0].When.Text()
		if d.Runs[0].Cancel != "" {
			d.Verb, d.Reason = core.VerbTaskCancel, d.Runs[0].Cancel
		}
	case d.Snapshot != nil:
		d.Verb, d.Reason = core.VerbVolumeSnapshot, d.Snapshot.Reason
	case len(d.Instances) > 0:
		d.Verb, d.Reason = instanceVerb(d.Instances)
	case d.Rollout != nil && d.Rollout.Suspended != p.v.Rollout.Suspended:
		d.Verb, d.Reason = core.VerbRolloutSuspend, d.Rollout.Suspended
		if d.Reason == "" {
			d.Verb = core.VerbRolloutContinue
		}
	case d.Rollout != nil && isAlarm(d.Rollout.Evidence) && !isAlarm(p.v.Rollout.Evidence):
		d.Verb, d.Reason = core.VerbRolloutJudge, d.Rollout.Evidence.Warning
	case d.Rollout != nil && p.v.Rollout.WatchesReturn() && !d.Rollout.WatchesReturn():
		d.Verb, d.Reason = core.VerbRolloutJudge, describeReturn(d.Rollout)
	case d.RollCall:
		d.Verb, d.Reason = core.VerbInstanceRollCall, p.service.Name+" is about to stop"
	case len(d.Routes) > 0:
		d.Verb = core.VerbRouteUpdate
	case len(d.RemoveRoutes) > 0:
		d.Verb = core.VerbRouteRemove
	case len(d.Forget) > 0:
		d.Verb = core.VerbInstanceForget
	default:
		d.Verb = core.VerbServiceUpdate
	}
}

// instanceVerb names a transaction that changes only instances. Stopping an instance is more important than starting
// one.
func instanceVerb(changed []core.Instance) (verb core.Verb, reason string) {
	for i := range changed {
		switch changed[i].Desired {
		case core.DesiredDrain:
			return core.VerbInstanceDrain, changed[i].Reason
		case core.DesiredDestroy:
			return core.VerbInstanceDestroy, changed[i].Reason
		}
	}
	return core.VerbInstanceStart, "the instances that must not run at the same time are gone"
}

// formatClock formats a time for messages.
func formatClock(t time.Time) string { return t.UTC().Format("15:04:05 MST") }
