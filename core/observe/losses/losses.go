// Package losses predicts what the loss of each node would cost.
package losses

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// Check returns at least one finding for each member, and then those of the whole cluster.
func Check(v *state.View, status *core.ClusterStatus, now time.Time) (out []core.Risk) {
	for i := range status.Members {
		node := status.Members[i].Member.Name
		found := slices.Concat(ofQuorum(status, &status.Members[i]), ofTraffic(v, status, node), ofServices(v, node))
		if len(found) == 0 {
			found = finding(core.SeverityNotice, "", "the other nodes can take over its work")
		}
		for _, risk := range slices.Concat(found, ofArtifacts(v, status, node)) {
			risk.Node = node
			out = append(out, risk)
		}
	}
	if status.Leader == "" {
		out = append(out, finding(core.SeverityCritical, "bring voters back", "the cluster has no leader")...)
	}
	return append(out, ofSchedules(v, now)...)
}

func finding(severity core.Severity, hint, format string, args ...any) []core.Risk {
	return []core.Risk{{Severity: severity, Hint: hint, Message: fmt.Sprintf(format, args...)}}
}

func ofQuorum(status *core.ClusterStatus, m *core.MemberView) []core.Risk {
	switch {
	case !m.Reachable:
		return finding(core.SeverityWarning, "bring it back, or: instar cluster remove "+m.Member.Name,
			"the node is unreachable already")
	case m.Voter && status.Tolerates <= 0:
		return finding(core.SeverityCritical, "bring unreachable voters back, or add voters until there are 3 or 5",
			"the cluster would have no quorum: nothing would be deployed or replaced")
	}
	return nil
}

func ofTraffic(v *state.View, status *core.ClusterStatus, node string) (out []core.Risk) {
	for _, route := range planning.SoleRoutes(v, node) {
		out = append(out, finding(core.SeverityCritical, "configure its traffic target on another node",
			"no other node carries route %s", route)...)
	}
	for _, a := range status.Addresses {
		canTakeOver := func(other string) bool { return other != node && !slices.Contains(a.Unreachable, other) }
		if slices.Contains(a.Holders, node) && !slices.ContainsFunc(a.Nodes, canTakeOver) {
			out = append(out, finding(core.SeverityCritical, "add a node with a traffic target in its subnet",
				"no other reachable node can hold address %s", a.Address.Name)...)
		}
	}
	return out
}

func ofServices(v *state.View, node string) (out []core.Risk) {
	found, shared := map[string][]core.Risk{}, state.SharedTargets(v)
	for _, inst := range state.Instances.By(v, state.ByNode, node) {
		isShared := shared[rollout.Compute{Driver: inst.Driver, Target: inst.Target}]
		if isServing(&inst) && !isShared && found[inst.Service] == nil {
			found[inst.Service] = ofInstance(v, &inst)
		}
	}
	// The data decides how a service with volumes comes back, so this finding replaces that of its instance.
	for name, svc := range state.Services.All(v) {
		if data := ofVolumes(v, &svc, node); data != nil {
			found[name] = data
		}
	}
	for name, why := range planning.Unplaced(v, node) {
		found[name] = append(found[name], finding(core.SeverityCritical,
			"add a node, or change the service's resources or constraints",
			"an instance of service %s would not be replaced: %s", name, why)...)
	}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		for _, risk := range found[name] {
			risk.Service = name
			out = append(out, risk)
		}
	}
	return out
}

func isServing(inst *core.Instance) bool {
	return inst.Run == "" && inst.Desired == core.DesiredRun && !inst.Waits
}

func ofInstance(v *state.View, inst *core.Instance) []core.Risk {
	if state.RunsAlone(v, inst) {
		return finding(core.SeverityWarning, "when you are sure that the node is off: instar cluster remove "+inst.Node,
			"service %s must run once, and would wait for a person", inst.Service)
	}
	for _, other := range state.Instances.By(v, state.ByService, inst.Service) {
		if isServing(&other) && other.Node != inst.Node &&
			state.WhyUnavailable(v, other.Node, core.NodeUnreachable) == "" {
			return nil
		}
	}
	return finding(core.SeverityWarning, "run instances on two nodes",
		"service %s would be down until it has started on another node", inst.Service)
}

func ofVolumes(v *state.View, svc *core.Service, node string) []core.Risk {
	if g, has := state.ReplicatedOf(v, svc.Name); has && g.Node == node {
		return ofCopies(v, &g)
	}
	rev, _ := state.Revisions.Get(v, core.RevisionID(svc.Name, svc.Revision))
	for i := range rev.Spec.Volumes {
		vol, there := state.Volumes.Get(v, rev.Spec.Volumes[i].ID(svc.Name))
		if there && vol.Exists() && vol.Node == node && rev.Spec.Volumes[i].StaysOnNode() {
			return finding(core.SeverityCritical, "set copies = 2 in the volume",
				"service %s would lose all data since its last backup: volume %s has no copy", svc.Name, vol.ID())
		}
	}
	return nil
}

func ofCopies(v *state.View, g *state.Replicated) []core.Risk {
	for _, replica := range g.Replicas(v) {
		if replica.State != core.ReplicaCurrent ||
			!planning.SuitsCopy(v, g, replica.Node) || state.WhyUnavailable(v, replica.Node, core.NodeUnreachable) != "" {
			continue
		}
		if g.IsAuto() && g.Unguarded(v) == "" {
			return finding(core.SeverityNotice, "max_loss sets this limit",
				"service %s would fail over, and lose up to %s of data", g.Service, g.MaxLoss)
		}
		return finding(core.SeverityWarning, "after the loss: instar volume failover "+g.Service,
			"service %s would wait for a person, and lose up to %s of data", g.Service, g.MaxLoss)
	}
	return finding(core.SeverityCritical, "instar volume show "+g.Volumes[0].ID()+" says why",
		"service %s has no current copy of its volumes on a node that can run it", g.Service)
}

func ofSchedules(v *state.View, now time.Time) (out []core.Risk) {
	schedules := maps.Collect(state.Schedules.All(v))
	if len(schedules) == 0 {
		return finding(core.SeverityWarning, "add one with instar snapshot schedule set", "no schedule takes snapshots")
	}
	const inspect = "instar snapshot schedule list shows its state"
	for _, name := range slices.Sorted(maps.Keys(schedules)) {
		s := schedules[name]
		if s.Last == nil {
			out = append(out, finding(core.SeverityWarning, inspect, "schedule %s has no snapshot yet", name)...)
			continue
		}
		severity, hint, age := core.SeverityNotice, "", now.Sub(s.Last.Time).Round(time.Second)
		if s.Failing != nil || age > 2*time.Duration(s.Every) {
			severity, hint = core.SeverityWarning, inspect
		}
		out = append(out, finding(severity, hint, "the last snapshot of schedule %s is %s old", name, age)...)
	}
	return out
}
