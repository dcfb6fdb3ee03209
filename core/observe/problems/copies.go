package problems

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// replicaRisks returns the failovers that are in progress or needed, and the reasons why one would not work.
func replicaRisks(v *state.View) (out []core.Risk) {
	for _, g := range state.AllReplicated(v) {
		move, _ := state.VolumeMoveOf(v, g.Service)
		command := core.Command("volume failover", g.Service)
		cancel := core.Command("volume failover", g.Service, "-cancel")
		held := state.CheckNotReverted(v, g.Service)
		fault := state.WhyUnavailable(v, g.Node, core.NodeUnreachable)
		var disk *core.BadDisk
		if fault == "" {
			disk = state.BadDiskOf(v, g.Node, g.Volumes...)
		}
		if disk != nil {
			fault = disk.Text(g.Node)
		}

		switch {
		case held != nil && move.State != core.VolumeFencing:
			out = append(out, serviceRisk(g.Service, core.ProblemVolumeReverted, core.SeverityCritical, held.Advice(),
				"%s", held.Message))
		case move.State == core.VolumeFencing && move.Awaits != "" && disk != nil:
			out = append(out, serviceRisk(g.Service, core.ProblemFailover, core.SeverityCritical,
				core.Hintf("repair the disk, or see what would be lost: %s", command),
				"service %s does not fail over by itself: %s", g.Service, move.Awaits))
		case move.State == core.VolumeFencing && move.Awaits != "" && !canFailOver(v, g.Service):
			out = append(out, serviceRisk(g.Service, core.ProblemFailover, core.SeverityCritical,
				core.Hintf("bring node %s or that of a copy back. To restore older data instead, first: %s", g.Node, cancel),
				"service %s does not fail over by itself: %s", g.Service, move.Awaits))
		case move.State == core.VolumeFencing && move.Awaits != "":
			out = append(out, serviceRisk(g.Service, core.ProblemFailover, core.SeverityCritical,
				core.Hintf("bring node %s back, or see what would be lost: %s", g.Node, command),
				"service %s does not fail over by itself: %s", g.Service, move.Awaits))
		case move.State == core.VolumeFencing && move.Failover.Away:
			out = append(out, serviceRisk(g.Service, core.ProblemFailover, core.SeverityWarning,
				core.Hintf("start instard there"),
				"service %s is killed %s after the stop of instard on node %s",
				g.Service, core.Duration(core.FenceAfterAway), g.Node))
		case move.State == core.VolumeFencing:
			out = append(out, serviceRisk(g.Service, core.ProblemFailover, core.SeverityCritical,
				core.Hintf("to prevent that: %s", cancel),
				"service %s fails over as soon as no instance can write on node %s", g.Service, g.Node))
		case canFailOver(v, g.Service), disk != nil && g.HasWholeCopy(v):
			r := serviceRisk(g.Service, core.ProblemFailover, core.SeverityCritical,
				core.Hintf("`%s` says which writes that loses, %sand asks", command, savedBeside(v, g.Service)),
				"service %s can start from a copy of its volumes", g.Service)
			out = append(out, because(r, ": "+fault))
		default:
			out = slices.Concat(out, copyRisks(v, &g), comparisonRisks(v, &g), guardRisks(v, &g))
		}
	}
	return out
}

// canFailOver reports whether the node of a service's volumes is silent, and the service can start from a copy.
func canFailOver(v *state.View, service string) bool {
	g, has := state.ReplicatedOf(v, service)
	if !has || isAnswering(v, g.Node) {
		return false
	}
	best, _ := planning.DataOf(v, g.Service, nil, time.Time{}).Best()
	return best.Kind == core.DataCopy
}

// savedBeside names the newest saved data of a service that can fail over. Only the node of a copy knows its age.
func savedBeside(v *state.View, service string) string {
	data := state.DataOf(v, service, nil, time.Time{})
	data.Places = slices.DeleteFunc(data.Places, func(p core.DataPlace) bool { return p.Kind == core.DataCopy })
	if saved, has := data.Best(); has {
		return "whether " + saved.Text() + " is newer, "
	}
	return ""
}

// copyRisks returns the copies that are not current, or missing.
func copyRisks(v *state.View, g *state.Replicated) (out []core.Risk) {
	var nodes []string
	hint := core.Hintf("`%s` says why", core.Command("volume show", g.Volumes[0].ID()))
	for _, replica := range g.Replicas(v) {
		nodes = append(nodes, replica.Node)
		switch replica.State {
		case core.ReplicaEmpty:
			out = append(out, about(replica.Node, serviceRisk(g.Service, core.ProblemCopyMissing, core.SeverityWarning, hint,
				"service %s: the copy of its volumes on %s is not complete yet", g.Service, replica.Node)))
		case core.ReplicaBehind:
			out = append(out, about(replica.Node, serviceRisk(g.Service, core.ProblemCopyStale, core.SeverityCritical, hint,
				"service %s: the copy of its volumes on %s is behind (max_loss is %s)", g.Service, replica.Node, g.MaxLoss)))
		}
	}
	// A copy on a node that cannot start the service is only kept for lack of a better one.
	usable := slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return !planning.SuitsCopy(v, g, node) })
	move, _ := state.VolumeMoveOf(v, g.Service)
	if 1+len(usable) >= g.Copies || move.IsActive() {
		return out
	}
	why := "the leader is placing one"
	_, err := planning.Move{Service: g.Service, From: g.Node, Except: nodes}.Target(v)
	if err != nil {
		why = err.Message
	}
	return append(out, serviceRisk(g.Service, core.ProblemCopyMissing, core.SeverityWarning,
		core.Hintf("each copy needs a member of a cluster that has rsync and can run the service"),
		"service %s has %d of %d copies of its volumes on nodes that can run it: %s",
		g.Service, 1+len(usable), g.Copies, why))
}

// guardRisks returns what defeats failover = "auto".
func guardRisks(v *state.View, g *state.Replicated) (out []core.Risk) {
	if !g.IsAuto() {
		return nil
	}
	id := g.Unguarded(v)
	if id != "" {
		out = append(out, serviceRisk(g.Service, core.ProblemNoFailover, core.SeverityWarning,
			core.Hintf("a guard needs a member of a cluster, and a control group of the instance that instard may write to"),
			"service %s would not fail over by itself: instance %s has no guard", g.Service, id))
	}
	voters := state.CountVoters(v)
	if voters > 0 && voters < core.MinFailoverVoters {
		out = append(out, serviceRisk(g.Service, core.ProblemNoFailover, core.SeverityWarning,
			core.Hintf(`add voters, or set failover = "manual"`),
			`service %s is killed if one voter stops: failover = "auto" needs %d, and the cluster has %d`,
			g.Service, core.MinFailoverVoters, voters))
	}
	return out
}
