package notice

import (
	"strconv"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

func number(n int) string { return strconv.Itoa(n) }

// describeNodeStatus describes that a node is unreachable or down, or has returned.
func (w *writer) describeNodeStatus() {
	now, ok := newObject(w, state.NodeStatuses)
	if !ok {
		return
	}
	before := oldObject[core.NodeStatus](w)
	was := core.NodeReady // a node without a status is ready
	if before != nil {
		was = before.State
	}
	if was == now.State {
		return
	}
	about := core.Notice{Node: now.Node}
	switch {
	case now.Planned:
		w.add(core.TopicNode, notable, about, "node %s is shut down", now.Node)
	case now.State == core.NodeUnreachable:
		w.add(core.TopicNode, warning, about, "node %s is unreachable: its instances leave the routes%s",
			now.Node, withReason(now.Reason))
	case now.State == core.NodeDown:
		w.add(core.TopicNode, critical, about, "node %s is down: instances that can move are replaced elsewhere%s",
			now.Node, withReason(now.Reason))
	default:
		w.add(core.TopicNode, notable, about, "node %s is back%s", now.Node, withReason(now.Reason))
	}
}

// describeNode describes that drivers have become healthy or unhealthy, and new versions of instard.
func (w *writer) describeNode() {
	now, ok := newObject(w, state.Nodes)
	if !ok {
		return
	}
	before := oldObject[core.Node](w)
	about := core.Notice{Node: now.Name}
	targets := map[string]core.Target{}
	if before != nil {
		if before.Version != now.Version {
			w.add(core.TopicNode, notable, about, "node %s runs instard %s; it was %s", now.Name, now.Version, before.Version)
		}
		switch {
		case before.Shutdown == nil && now.Shutdown != nil:
			w.add(core.TopicNode, notable, about, "node %s shuts down: its instances move to other nodes, or stop", now.Name)
		case before.Shutdown != nil && now.Shutdown == nil:
			w.add(core.TopicNode, notable, about, "node %s has started again after its shutdown", now.Name)
		}
		for _, t := range before.Targets {
			targets[target(&t)] = t
		}
	}
	for _, t := range now.Targets {
		was, known := targets[target(&t)]
		switch {
		case !known && t.IsStarting(): // like every new target
		case now.Shutdown != nil, before != nil && before.Shutdown != nil && t.IsStarting():
		case !t.Healthy && (was.Healthy || !known || was.IsStarting() && !t.IsStarting()):
			w.add(core.TopicDriver, warning, about, "%s on %s is not healthy%s", target(&t), now.Name, withReason(t.Reason))
		case t.Healthy && known && !was.Healthy:
			w.add(core.TopicDriver, notable, about, "%s on %s is healthy", target(&t), now.Name)
		}
	}
}

func target(t *core.Target) string {
	return string(t.Kind) + " " + t.Driver + " " + strconv.Quote(t.Name)
}

func (w *writer) describeMember() {
	now, ok := newObject(w, state.Members)
	if !ok {
		return
	}
	before := oldObject[core.Member](w)
	about := core.Notice{Node: now.Name}
	if before == nil {
		w.add(core.TopicMember, notable, about, "node %s has joined as a %s, at %s", now.Name, now.Role, now.Address)
		return
	}
	switch {
	case before.State == now.State:
	case now.State == core.MemberLeaving:
		w.add(core.TopicMember, notable, about, "node %s is leaving the cluster%s", now.Name, withReason(now.Reason))
	case now.State == core.MemberRemoved:
		w.add(core.TopicMember, warning, about, "node %s is removed from the cluster%s", now.Name, withReason(now.Reason))
	default:
		w.add(core.TopicMember, notable, about, "node %s is a member again, as a %s", now.Name, now.Role)
	}
	switch {
	case before.Drain == nil && now.Drain != nil:
		w.add(core.TopicMember, notable, about, "node %s is being drained by %s%s",
			now.Name, now.Drain.By, withReason(now.Drain.Reason))
	case before.Drain != nil && now.Drain == nil && now.State == core.MemberActive:
		w.add(core.TopicMember, notable, about, "node %s takes instances again", now.Name)
	}
	if now.Drain != nil && now.Drain.Interrupt && (before.Drain == nil || !before.Drain.Interrupt) {
		w.add(core.TopicMember, notable, about, "the drain of node %s may stop services that cannot move", now.Name)
	}
}

func (w *writer) describeLease() {
	now, ok := newObject(w, state.Leases)
	if !ok {
		return
	}
	before := oldObject[core.Lease](w)
	if before != nil && before.Node == now.Node || before == nil && now.Node == "" {
		return
	}
	what := now.Kind + " " + now.Driver + " " + strconv.Quote(now.Target)
	about := core.Notice{Node: now.Node}
	switch {
	case now.Node == "":
		w.add(core.TopicLease, notable, about, "no node manages %s now; it was %s", what, before.Node)
	case before != nil && before.Node != "":
		w.add(core.TopicLease, notable, about, "%s manages %s now; it was %s", now.Node, what, before.Node)
	default:
		w.add(core.TopicLease, notable, about, "%s manages %s now", now.Node, what)
	}
}

func (w *writer) describeDrill() {
	now, ok := newObject(w, state.Drills)
	switch {
	case !ok:
	case now.Failure != "":
		w.add(core.TopicSnapshot, warning, core.Notice{}, "the newest snapshot in %s cannot be restored: %s",
			now.Place, now.Failure)
	default:
		w.add(core.TopicSnapshot, notable, core.Notice{}, "a drill has restored %s with %d records in %s",
			now.File, now.Records, now.Took)
	}
}

func (w *writer) describeSchedule() {
	now, ok := newObject(w, state.Schedules)
	if !ok {
		return
	}
	before := oldObject[core.Schedule](w)
	failed := before != nil && before.Failing != nil
	switch {
	case now.Failing != nil && (!failed || before.Failing.Error != now.Failing.Error):
		w.add(core.TopicSnapshot, warning, core.Notice{}, "snapshots of the schedule %s fail: %s",
			now.Name, now.Failing.Error)
	case now.Failing == nil && failed:
		w.add(core.TopicSnapshot, notable, core.Notice{}, "snapshots of the schedule %s work again", now.Name)
	}
}

func (w *writer) describeRecovery() {
	if w.op.Delete {
		w.add(core.TopicRecovery, notable, core.Notice{}, "the recovery is complete: what runs matches the restored state")
		return
	}
	now, ok := newObject(w, state.Recoveries)
	if !ok {
		return
	}
	before := oldObject[core.Recovery](w)
	switch {
	case before == nil || !before.Since.Equal(now.Since):
		w.add(core.TopicRecovery, critical, core.Notice{},
			"the cluster was restored from a snapshot; nothing is changed until the recovery plan is approved: "+
				"instar recovery show")
	case before.Approved.IsZero() && !now.Approved.IsZero():
		w.add(core.TopicRecovery, notable, core.Notice{}, "the plan of the recovery was approved by %s", now.By)
	}
}
