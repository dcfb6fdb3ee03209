package planning

import (
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/decide/turn"
	"github.com/instarhq/instar/core/state"
)

// Turns reads the input of the gate for a service; nil: it is not a member of an ensemble.
func Turns(r state.Reader, service string) *turn.Ensemble {
	declared := state.EnsembleOf(r, service)
	if declared == nil {
		return nil
	}

	e := &turn.Ensemble{}
	for _, probe := range declared.Probes() {
		e.ProbeTime += probe.Timeout.Std()
	}
	for _, m := range state.EnsembleMembers(r, declared) {
		if m.Service == service {
			e.Self = readMember(r, &m)
			continue
		}

		if m.Ready && shutsDown(r, m.Node) { // it has the next turn
			m.Ready, m.NotReady = false, "its machine shuts down"
		}
		e.Others = append(e.Others, readMember(r, &m))
	}
	return e
}

func readMember(r state.Reader, m *state.EnsembleMember) turn.Member {
	svc, exists := state.Services.Get(r, m.Service)
	revision, _ := state.Revisions.Get(r, core.RevisionID(m.Service, m.Instance.Revision))
	out := turn.Member{
		Service: m.Service, Node: m.Node, Stopped: exists && svc.Count == 0,
		Ready: m.Ready, Primary: m.Primary, NotReady: m.NotReady, ReadyUntil: m.Status.ReadyUntil,
		Replaces: m.Instance.Reason != "" || m.Status.Drift != nil,
		Probed:   revision.Spec.Ensemble != nil, Called: m.Instance.RollCall, Answered: m.Status.RollCall,
	}
	if newest, ok := state.Rollouts.Get(r, core.RolloutID(m.Service, svc.Rollouts)); ok && !newest.Phase.Done() {
		out.Rollout = &newest
	}

	node := nodesOf(r)[m.Node]
	isRemoved := node.State == rollout.NodeRemoved || m.Node != "" && state.Nodes.Seq(r, m.Node) == 0
	out.Lost = isRemoved || node.State == rollout.NodeDown
	out.Away = !m.Status.Runs && (out.Lost || node.State != rollout.NodeReady)
	if drain := stoppingDrain(r, m.Service, m.Node); drain != nil {
		out.Drained = drain.Since
	}
	out.Hint = hintFor(&out, isRemoved)

	for _, s := range state.VolumeSnapshots.By(r, state.ByService, m.Service) {
		switch {
		case s.State.Over():
		case !s.Live:
			out.Replaces = true
		case s.State == core.VolumeWaiting:
			out.Snapshot = s.Created
		default:
			out.Frozen = true
		}
	}
	return out
}

// hintFor says how an operator ends the wait for a member.
func hintFor(m *turn.Member, isRemoved bool) string {
	giveUp := "`instar service scale " + m.Service + " 0` lets the others go on without it"
	switch {
	case isRemoved:
		return "`instar status` shows how to start it on another node; or " + giveUp
	case m.Lost:
		return "if the machine is lost for good: `instar cluster remove " + m.Node + "`, and then " + giveUp
	case m.Stopped:
		return "`instar service scale " + m.Service + " 1` starts it"
	case !m.Drained.IsZero():
		return "`instar node drain -undo " + m.Node + "` starts it"
	}
	return ""
}

// stoppingDrain returns the drain of a node if that stops a member of an ensemble in place; nil: it does not.
func stoppingDrain(r state.Reader, service, node string) *core.Drain {
	member, _ := state.Members.Get(r, node)
	if member.Drain == nil || state.EnsembleOf(r, service) == nil {
		return nil
	}
	if state.MovesVolumesAway(r, node) && whyVolumesStay(r, service, node) == "" {
		return nil
	}
	return member.Drain
}

// readEnsemble adds the ensemble of a member to its view.
func readEnsemble(r state.Reader, v *rollout.View) {
	name := v.Service.Name
	turns := Turns(r, name)
	if turns == nil {
		return
	}

	restore, _ := state.VolumeRestores.Get(r, name)
	v.Ensemble = &rollout.Ensemble{Ensemble: *turns, Restoring: restore.IsActive()}
	if !turns.Self.Drained.IsZero() {
		isOwn := func(inst core.Instance) bool { return inst.Service == name }
		v.Ensemble.Leaves = slices.ContainsFunc(NextToInterrupt(r, turns.Self.Node), isOwn)
	}
	if failed := firstFailed(r, turns); failed != "" {
		v.Turn.Failure = fmt.Sprintf("not started: rollout %s of another member has failed", failed)
	}
}

// firstFailed returns the rollout of another member whose failure ends the one that waits for its turn; empty: none.
// The rollback of an ensemble aborts the release of one member, and that does not end the rollbacks of the others.
func firstFailed(r state.Reader, e *turn.Ensemble) (id string) {
	own := e.Self.Rollout
	if own == nil {
		return ""
	}
	if own.Phase != core.RolloutProvisioning && !rollout.IsFailingFirstStart(own) {
		return ""
	}

	for _, m := range e.Others {
		svc, _ := state.Services.Get(r, m.Service)
		theirs, _ := state.Rollouts.Get(r, core.RolloutID(m.Service, svc.Rollouts))
		if m.IsGivenUp() || theirs.Kind != own.Kind || !hasFailedSince(&theirs, own.Started) {
			continue
		}
		if id == "" || theirs.Phase != core.RolloutFailed { // the one that had started is the cause
			id = theirs.ID()
		}
	}
	return id
}

// GuardMembers writes the services of an ensemble unchanged. Of two concurrent transactions that take a turn or a node,
// only one is then committed.
func GuardMembers(tx *state.Tx, service string) {
	for _, name := range state.EnsembleOf(tx, service).Members() {
		if svc, exists := state.Services.Get(tx, name); exists {
			state.Services.Put(tx, name, svc)
		}
	}
}

// writeTurn writes the part of a member's decision that concerns the other members.
func (w *Writer) writeTurn(tx *state.Tx, view *rollout.View, d *rollout.Decision) {
	if view.Ensemble == nil || view.Service.Deleting {
		return
	}

	if d.RollCall {
		callRoll(tx, view.Service.Name, w.Now)
	}
	if w.made > 0 || d.Rollout != nil || changesInstances(view, d) {
		GuardMembers(tx, view.Service.Name)
	}
}

func callRoll(tx *state.Tx, service string, now time.Time) {
	for _, m := range state.EnsembleMembers(tx, state.EnsembleOf(tx, service)) {
		if m.Status.Runs {
			m.Instance.RollCall = now
			state.Instances.Put(tx, m.Instance.ID, m.Instance)
		}
	}
}

// nodesOfOthers returns the nodes that have another member of a service's ensemble, or are about to get one.
func nodesOfOthers(r state.Reader, service string, e *core.EnsembleSpec) (nodes []string) {
	for _, m := range state.EnsembleMembers(r, e) {
		if m.Service == service || m.Node == "" {
			continue
		}

		nodes = append(nodes, m.Node)
		if move, _ := state.VolumeMoveOf(r, m.Service); move.IsActive() {
			nodes = append(nodes, move.To)
		}
	}
	return nodes
}

// MembersOn returns the members of ensembles that run on a node.
func MembersOn(r state.Reader, node string) (members []*turn.Ensemble) {
	for _, inst := range state.Instances.By(r, state.ByNode, node) {
		if e := Turns(r, inst.Service); e != nil && inst.Run == "" && !inst.Waits {
			members = append(members, e)
		}
	}
	return members
}

// NeededByEnsemble says why an ensemble cannot spare a node now; empty: all can.
func NeededByEnsemble(r state.Reader, node string) string {
	for _, e := range MembersOn(r, node) {
		for _, m := range e.Others {
			switch {
			case m.Node == node && whyVolumesStay(r, m.Service, node) != "":
				return fmt.Sprintf("%s and %s are both on node %s, and no other node is free for one of them",
					e.Self.Service, m.Service, node)
			case e.Self.Ready && !m.Ready && !m.IsGivenUp():
				return m.Awaited()
			}
		}
	}
	return ""
}
