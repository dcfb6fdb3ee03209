package planning

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/targets"
)

// What every step of every service needs to know about all nodes. The values are shared, and must not be changed.
var (
	derivedNodes   = state.Derive(readNodes, core.KindNode, core.KindNodeStatus, core.KindMember)
	derivedTraffic = state.Derive(readTrafficTargets, core.KindNode, core.KindNodeStatus, core.KindMember, core.KindLease)
	derivedCompute = state.Derive(readComputeTargets, core.KindNode, core.KindNodeStatus, core.KindMember, core.KindLease)
)

// nodesOf returns the nodes that are not ready, are drained, or shut down.
func nodesOf(r state.Reader) map[string]rollout.Node { return derivedNodes.Of(r) }

func readNodes(r state.Reader) map[string]rollout.Node {
	var out map[string]rollout.Node
	change := func(name string, edit func(*rollout.Node)) {
		if out == nil {
			out = map[string]rollout.Node{}
		}
		n := out[name]
		edit(&n)
		out[name] = n
	}
	for name, s := range state.NodeStatuses.All(r) {
		if s.State == core.NodeUnreachable || s.State == core.NodeDown {
			change(name, func(n *rollout.Node) {
				n.State, n.StateText, n.Off = rollout.NodeUnreachable, s.Text(), s.Planned
				n.Vanished = s.Vanished
				if s.State == core.NodeDown {
					n.State = rollout.NodeDown
				}
			})
		}
	}
	for name, node := range state.Nodes.All(r) {
		if node.Shutdown != nil {
			change(name, func(n *rollout.Node) { n.DrainReason, n.Stops = "node "+name+" shuts down", true })
		}
	}
	for name, m := range state.Members.All(r) {
		switch {
		case m.State == core.MemberRemoved:
			change(name, func(n *rollout.Node) {
				*n = rollout.Node{State: rollout.NodeRemoved, StateText: "removed from the cluster"}
			})
		case m.Drain != nil:
			change(name, func(n *rollout.Node) { n.DrainReason = drainText(&m) })
		}
	}
	return out
}

func drainText(m *core.Member) string {
	text := "node " + m.Name + " is drained"
	if m.Drain.Reason != "" {
		text += ": " + m.Drain.Reason
	}
	return text
}

// trafficTargets returns the targets that carry routes: those of every node, and for each shared target the one of the
// lease's holder.
func trafficTargets(r state.Reader) []rollout.Target { return derivedTraffic.Of(r) }

func readTrafficTargets(r state.Reader) []rollout.Target {
	var out []rollout.Target
	for name, node := range state.Nodes.All(r) {
		if state.IsRemoved(r, name) {
			continue
		}
		status, _ := state.NodeStatuses.Get(r, name)
		for _, t := range node.Targets {
			isShared := t.Scope == core.ScopeCluster || state.Leases.Seq(r, t.ID()) != 0
			if t.Kind != core.DriverTraffic || isShared {
				continue
			}

			target := rollout.Target{Node: name, Driver: t.Driver, Name: t.Name, Healthy: t.Healthy, Reason: t.Reason}
			target.CountsNothing = t.Unsupported.Counts != ""
			switch {
			case status.State == core.NodeUnreachable || status.State == core.NodeDown:
				target.Healthy, target.Reason = false, "the node is "+status.Text()
			case t.GivenUp:
				target.GivenUp = true
			case !t.Healthy && node.Shutdown == nil:
				target.GiveUp = targets.GiveUpCommand(t.ID(), name).String()
			}
			out = append(out, target)
		}
	}

	for id, lease := range state.Leases.All(r) {
		if lease.Kind != string(core.DriverTraffic) || len(targets.On(r, id)) == 0 {
			continue
		}

		why := targets.WhyUncontrolled(r, &lease)
		target := rollout.Target{
			Node: lease.Node, Driver: lease.Driver, Name: lease.Target, Healthy: why == "", Reason: why, Shared: true,
			GivenUp: why != "" && lease.GivenUp,
		}
		holder, _ := state.Nodes.Get(r, lease.Node)
		held, _ := targets.Find(holder.Targets, id)
		target.CountsNothing = held.Unsupported.Counts != ""
		if why != "" && !lease.GivenUp {
			target.GiveUp = targets.GiveUpCommand(id, "").String()
		}
		out = append(out, target)
	}
	return out
}

// ComputeTargets returns the targets that may get instances: those of every node, and for each shared target the one of
// the lease's holder. The result must not be changed.
func ComputeTargets(r state.Reader) []place.Target { return derivedCompute.Of(r) }

func readComputeTargets(r state.Reader) []place.Target {
	var out []place.Target
	for name, node := range state.Nodes.All(r) {
		if state.IsRemoved(r, name) {
			continue
		}
		why := state.WhyClosed(r, name)
		member, _ := state.Members.Get(r, name)
		labels := member.Labels(node.Labels)
		for _, t := range node.Targets {
			if t.Kind != core.DriverCompute {
				continue
			}
			if t.Scope == core.ScopeCluster && !holds(r, name, &t) {
				continue
			}
			if targets.IsPaused(r, t.Driver, t.Name) {
				t.Healthy, t.Reason = false, targets.PausedReason
			}
			out = append(out, place.Target{
				IsStarting: t.IsStarting(),
				Key:        place.Key{Node: name, Driver: t.Driver, Name: t.Name},
				Healthy:    t.Healthy, Reason: t.Reason, Closed: why, Labels: labels, Version: t.Version, Capacity: t.Capacity,
			})
		}
	}
	return out
}

// AwaitsDriver reports whether a target that could run instances of a spec is still starting.
func AwaitsDriver(r state.Reader, service string, spec *core.Spec) bool {
	var starting []place.Target
	for _, target := range ComputeTargets(r) {
		if target.IsStarting {
			target.Healthy = true
			starting = append(starting, target)
		}
	}
	return len(starting) > 0 && fits(r, service, spec, starting)
}

// holds reports whether a node has the lease of a target of cluster scope.
func holds(r state.Reader, node string, t *core.Target) bool {
	lease, ok := state.Leases.Get(r, core.LeaseID(t.Kind, t.Driver, t.Name))
	return ok && lease.Node == node
}
