// Package losses predicts what the loss of each node would cost.
package losses

import (
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/targets"
)

var addVoters = core.Hintf("bring unreachable voters back, or add voters until there are 3 or 5")

// Facts are what is known of a cluster now.
type Facts struct {
	View   *state.View
	Status *core.ClusterStatus
	Copies []core.VolumeReplicaView // with the ages that their nodes have measured
	Now    time.Time
}

// loss is the loss of one node.
type loss struct {
	*Facts
	node        string
	endsQuorum  bool
	hasHappened bool // the node is unreachable already
}

// survives reports whether a node would still answer.
func (l *loss) survives(node string) bool {
	isLost := slices.Contains(state.WithMachines(l.View, l.node), node)
	return !isLost && slices.ContainsFunc(l.Status.Members, func(m core.MemberView) bool {
		return m.Member.Name == node && m.Reachable
	})
}

// Check returns at least one finding for each member, and then those of the whole cluster.
func Check(f *Facts) (out []core.Risk) {
	v, status := f.View, f.Status
	for _, m := range status.Members {
		node := m.Member.Name
		l := &loss{
			Facts: f, node: node, endsQuorum: m.Reachable && m.Voter && status.Tolerates <= 0, hasHappened: !m.Reachable,
		}
		found := slices.Concat(l.ofQuorum(&m), ofTraffic(v, status, node), l.ofServices(), l.ofTargets(),
			l.ofEnsembles(), ofArtifacts(v, status, node))
		switch {
		case len(found) > 0:
		case status.Leader == "":
			found = finding(core.LossUnknown, core.SeverityWarning, core.Hint{},
				"what its loss would cost is unknown: the state may be old")
		case state.IsWitness(v, node):
			found = finding(core.LossNone, core.SeverityNotice, core.Hint{},
				"no service would notice: it is a witness, and only its vote would be missing")
		default:
			found = finding(core.LossNone, core.SeverityNotice, core.Hint{}, "the other nodes can take over its work")
		}
		for _, risk := range found {
			risk.Node = node
			out = append(out, risk)
		}
	}
	if status.Leader == "" {
		out = append(out, finding(core.ProblemNoLeader, core.SeverityCritical, core.Hintf("bring voters back"),
			"the cluster has no leader")...)
	}
	for i := range status.Addresses {
		out = append(out, ofAddress(&status.Addresses[i])...)
	}
	return slices.Concat(out, targets.Risks(v), ofUnencrypted(v), f.ofComparisons(), f.ofBackups())
}

// CheckStandalone is Check for a node that is no member of a cluster. That it is alone is a choice of its operator, so
// only data without a backup is critical.
func CheckStandalone(v *state.View, node string, now time.Time) []core.Risk {
	f := &Facts{View: v, Now: now}
	out := finding(core.LossStandalone, core.SeverityNotice, core.Hint{},
		"it is standalone: all services would be down until it is back or restored")
	for _, vol := range state.Volumes.All(v) {
		if vol.Exists() {
			out = append(out, f.ofSoleVolume(&vol))
		}
	}

	for i := range out {
		out[i].Node = node
	}
	for _, address := range state.StandaloneAddresses(v) {
		out = append(out, ofAddress(&address)...)
	}
	return slices.Concat(out, targets.Risks(v), ofUnencrypted(v), f.ofBackups())
}

func (l *loss) ofQuorum(m *core.MemberView) []core.Risk {
	switch {
	case !m.Reachable:
		return finding(core.ProblemNodeDown, core.SeverityWarning,
			core.Hintf("bring it back, or: %s", core.Command("cluster remove", m.Member.Name)),
			"the node is unreachable already")
	case l.endsQuorum:
		return finding(core.LossQuorum, core.SeverityCritical, addVoters,
			"the cluster would have no quorum: nothing would be deployed or replaced")
	}
	return nil
}

func ofTraffic(v *state.View, status *core.ClusterStatus, node string) (out []core.Risk) {
	for _, route := range planning.SoleRoutes(v, node) {
		hint := core.Hintf("copy the block of its traffic target to another node with `%s`",
			core.Command("cluster configure", "DIR"))
		found := finding(core.LossRoute, core.SeverityCritical, hint, "no other node carries route %s", route)
		found[0].Subject = route
		out = append(out, costing(pause(core.LosesNoData), found)...)
	}
	for i := range status.Addresses {
		out = append(out, ofHolder(&status.Addresses[i], node)...)
	}
	return out
}

func (l *loss) ofServices() (out []core.Risk) {
	v, node := l.View, l.node
	found, shared := map[string][]core.Risk{}, state.SharedTargets(v)
	unplaced := planning.Unplaced(v, node)
	for _, inst := range l.instances() {
		isShared := shared[rollout.Compute{Driver: inst.Driver, Target: inst.Target}]
		svc, _ := state.Services.Get(v, inst.Service)
		if isServing(&inst) && inst.Revision == svc.Active && !isShared && found[inst.Service] == nil {
			_, lacksRoom := unplaced[inst.Service]
			found[inst.Service] = l.ofInstance(&inst, lacksRoom)
		}
	}
	// The data decides how a service with volumes comes back, so this finding replaces that of its instance.
	for name, svc := range state.Services.All(v) {
		if data := l.ofVolumes(&svc); data != nil {
			found[name] = data
		}
	}
	for name, why := range unplaced {
		found[name] = append(found[name], finding(core.LossNoRoom, core.SeverityCritical,
			core.Hintf("add a node, or change the service's resources or constraints"),
			"an instance of service %s would not be replaced: %s", name, why)...)
	}
	maps.DeleteFunc(found, func(name string, _ []core.Risk) bool { return state.EnsembleOf(v, name) != nil })
	for _, name := range slices.Sorted(maps.Keys(found)) {
		for _, risk := range found[name] {
			risk.Service = name
			out = append(out, risk)
		}
	}
	return out
}

// instances returns those of the node, and of the machines that it runs.
func (l *loss) instances() (all []core.Instance) {
	for _, node := range state.WithMachines(l.View, l.node) {
		for _, inst := range state.Instances.By(l.View, state.ByNode, node) {
			all = append(all, inst)
		}
	}
	return all
}

func isServing(inst *core.Instance) bool {
	return inst.Run == "" && inst.Desired == core.DesiredRun && !inst.Waits
}

func (l *loss) ofInstance(inst *core.Instance, lacksRoom bool) []core.Risk {
	// The host of a lost machine destroys it, which proves that it is off.
	if state.RunsAlone(l.View, inst) && !state.IsMachine(l.View, l.node) {
		return costing(pause(core.LosesNoData),
			finding(core.LossRunsOnce, core.SeverityWarning,
				core.Hintf("when you are sure that the node is off: %s", core.Command("cluster remove", inst.Node)),
				"service %s must run once, and would wait for a person", inst.Service))
	}
	hint := core.Hintf("run instances on two nodes")
	for _, other := range state.Instances.By(l.View, state.ByService, inst.Service) {
		if !isServing(&other) || other.Revision != inst.Revision || !l.survives(other.Node) {
			continue
		}
		if status, _ := state.InstanceStatuses.Get(l.View, other.ID); status.Healthy {
			return nil
		}
		hint = core.Hintf("its instances on other nodes are not healthy: %s", core.Command("service show", inst.Service))
	}

	// Without a quorum or without room, nothing starts on another node. Another finding says which it is.
	if l.endsQuorum || lacksRoom {
		return costing(pause(core.LosesNoData), finding(core.LossOutage, core.SeverityWarning, hint,
			"service %s would be down, and could not start on another node", inst.Service))
	}
	return costing(pause(core.LosesNoData), finding(core.LossRestart, core.SeverityWarning, hint,
		"service %s would be down until it has started on another node", inst.Service))
}

func (l *loss) ofVolumes(svc *core.Service) []core.Risk {
	switch g, has := state.ReplicatedOf(l.View, svc.Name); {
	case has && g.Node == l.node:
		return l.ofCopies(svc.Name, &g)
	case has && l.hasLastCopy(&g):
		vol, _ := state.Volumes.Get(l.View, g.Volumes[0].ID())
		return costing(pause(core.LosesUnsavedData), finding(core.LossLastCopy, core.SeverityCritical,
			core.Hintf("bring node %s back, or start the service from this copy: %s", g.Node,
				core.Command("volume failover", g.Service)),
			"service %s would have no data unless node %s returns: this is the last copy of volume %s, and %s",
			svc.Name, g.Node, vol.ID(), l.describeBackup(&vol)))
	case has && l.endsQuorum && g.IsAuto() && l.survives(g.Node):
		return costing(pause(core.LosesNoData), finding(core.LossOutage, core.SeverityCritical, addVoters,
			`service %s would be stopped on %s: failover = "auto" needs a quorum`, svc.Name, g.Node))
	}
	spec := state.ServingSpec(l.View, svc.Name)
	for i := range spec.Volumes {
		vol, there := state.Volumes.Get(l.View, spec.Volumes[i].ID(svc.Name))
		if there && vol.Exists() && vol.Node == l.node && spec.Volumes[i].StaysOnNode() {
			hint := core.Hintf("set copies = 2 in the volume")
			if vol.Source != "" {
				hint = core.Hintf("only a volume without a source can have copies")
			}
			return costing(pause(core.LosesUnsavedData), finding(core.LossVolume, core.SeverityCritical, hint,
				"service %s would be down until the node returns: volume %s has no copy, and %s",
				svc.Name, vol.ID(), l.describeBackup(&vol)))
		}
	}
	return nil
}

// hasLastCopy reports whether the volumes' own node is away already, and no other copy would be left.
func (l *loss) hasLastCopy(g *state.Replicated) bool {
	if l.hasHappened || l.survives(g.Node) {
		return false
	}

	hasCopy := false
	for _, replica := range g.Replicas(l.View) {
		switch {
		case replica.State == core.ReplicaEmpty:
		case l.survives(replica.Node):
			return false
		case replica.Node == l.node:
			hasCopy = true
		}
	}
	return hasCopy
}

func (l *loss) ofCopies(service string, g *state.Replicated) []core.Risk {
	// Copies fall behind once their source is gone, but the service can still start from one, as the status says.
	canStart := slices.ContainsFunc(l.Copies, func(c core.VolumeReplicaView) bool {
		isWhole := c.Service == g.Service && c.State != core.ReplicaEmpty
		return isWhole && l.survives(c.Node) && planning.SuitsCopy(l.View, g, c.Node)
	})
	if l.hasHappened && canStart && l.Status.Leader != "" {
		return costing(pause(core.LosesUnknownData),
			finding(core.LossManualFailover, core.SeverityCritical,
				core.Hintf("if you have made sure that it is off: %s", core.Command("volume failover", g.Service)),
				"service %s can start from a copy of its volumes", service))
	}

	var ages []time.Duration
	for _, c := range l.Copies {
		if c.Service == g.Service && c.State == core.ReplicaCurrent && c.Age > 0 && l.survives(c.Node) &&
			planning.SuitsCopy(l.View, g, c.Node) {
			ages = append(ages, roundUp(c.Age.Std()))
		}
	}
	unknown := slices.IndexFunc(l.Copies, func(c core.VolumeReplicaView) bool {
		return c.Service == g.Service && c.State != core.ReplicaEmpty && c.Age == 0
	})
	switch {
	case len(ages) == 0 && unknown >= 0:
		return costing(pause(core.LosesUnknownData),
			finding(core.LossStaleCopy, core.SeverityCritical,
				core.Hintf("`%s` says why", core.Command("volume show", g.Volumes[0].ID())),
				"service %s has no current copy that answers: the age of the one on %s is unknown", service,
				l.Copies[unknown].Node))
	case len(ages) == 0:
		return costing(pause(core.LosesUnknownData),
			finding(core.LossStaleCopy, core.SeverityCritical,
				core.Hintf("`%s` says why", core.Command("volume show", g.Volumes[0].ID())),
				"service %s has no current copy of its volumes on a node that can run it", service))
	case l.endsQuorum:
		return costing(failover(ages),
			finding(core.LossOutage, core.SeverityCritical, addVoters, "service %s would be down: a failover needs a quorum",
				service))
	case g.IsAuto() && g.Unguarded(l.View) == "":
		return costing(failover(ages),
			finding(core.LossFailover, core.SeverityNotice, core.Hintf("max_loss limits this to %s", g.MaxLoss),
				"service %s would fail over, and lose up to %s of data", service, slices.Min(ages)))
	}
	return costing(failover(ages),
		finding(core.LossManualFailover, core.SeverityWarning,
			core.Hintf("after the loss: %s", core.Command("volume failover", g.Service)),
			"service %s would wait for a person, and lose up to %s of data", service, slices.Min(ages)))
}
