package problems

import (
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/observe/hosts"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/targets"
)

// minAvailablePercent is the share of a machine's memory below which the kernel will soon kill processes.
const minAvailablePercent = 5

// inTraffic is the subject of a certificate that is refused where requests pass between nodes.
const inTraffic = "traffic"

// memberRisks joins the problems that stop all changes with those that the members report, and names none twice.
func memberRisks(v *state.View, blocking, reported []core.Risk) []core.Risk {
	out := slices.Clone(blocking)
	for _, r := range reported {
		if status, _ := state.NodeStatuses.Get(v, r.Node); r.Code == core.ProblemNodeDown && status.State != core.NodeReady {
			r.Since = status.Since
		}
		switch i := slices.IndexFunc(blocking, func(b core.Risk) bool { return b.Code == r.Code }); {
		case i < 0:
			out = append(out, r)
		case r.Code == core.ProblemNoLeader:
			out[i].Cause = &core.Failure{Message: r.Message}
			out[i].SetHint(r.Advice())
		}
	}
	return out
}

// isAnswering reports whether the stored reports of a node are current.
func isAnswering(v *state.View, node string) bool {
	return state.WhyUnavailable(v, node, core.NodeUnreachable) == ""
}

// nodeRisks returns the problems that nodes have reported of their network, their drivers and their machines.
func nodeRisks(v *state.View) []core.Risk {
	out := slices.Concat(linkRisks(v), relayRisks(v))
	for name, node := range state.Nodes.All(v) {
		if isAnswering(v, name) {
			out = slices.Concat(out, driverRisks(&node), machineRisks(v, name))
		}
	}
	return out
}

func driverRisks(node *core.Node) (out []core.Risk) {
	for _, t := range node.Targets {
		if t.Healthy && t.Reason == "" { // a healthy target has a reason if an old version of its driver runs
			continue
		}
		r := nodeRisk(node.Name, core.ProblemDriver, core.SeverityWarning,
			core.Hintf("`instard check` on %s tests what the driver needs", node.Name),
			"%s %s %q on %s: %s", t.Kind, t.Driver, t.Name, node.Name, t.Reason)
		if !t.Healthy {
			r.Next = "retries, and uses the target again when it works"
		}
		if mayForward := t.CarriesRoutes() && !t.Healthy && !t.GivenUp; mayForward && t.Scope != core.ScopeCluster {
			r.SetHint(core.Hintf("%s. Rollouts wait for it; if it forwards nothing: %s", r.Advice(),
				targets.GiveUpCommand(t.ID(), node.Name)))
		}
		out = append(out, about(fmt.Sprintf("%s/%s/%s", t.Kind, t.Driver, t.Name), r))
	}
	return out
}

func machineRisks(v *state.View, node string) []core.Risk {
	m, _ := state.Machines.Get(v, node)
	r := core.Risk{Code: core.ProblemMachine, Severity: core.SeverityWarning, Node: node}
	switch {
	case m.Run != nil && m.Run.Failure != nil:
		r.Message = "the update of machine " + node + " has failed"
		r.SetHint(core.Command("patch show", m.Run.Patch).Hint())
		r.Since, r.Cause = m.Run.Ended, m.Run.Failure
	case len(m.Restart) > 0:
		r.Message = "machine " + node + " needs a restart: " + strings.Join(m.Restart, "; ")
		r.Severity = core.SeverityNotice
		r.SetHint(core.Hintf("move its instances first: %s", core.Command("node drain", node)))
	default:
		return nil
	}
	return []core.Risk{r}
}

// usageRisks returns the machines that are short of disk space or memory.
func usageRisks(reports []hosts.Report) (out []core.Risk) {
	for i := range reports {
		u := &reports[i].Usage
		for j := range u.Disks {
			out = append(out, diskRisks(u.Node, &u.Disks[j])...)
		}
		if u.MemoryAvailable*100 < u.Memory*minAvailablePercent {
			out = append(out, nodeRisk(u.Node, core.ProblemMemoryLow, core.SeverityWarning,
				core.Hintf("`%s` shows what instances use; give them memory limits, or add a node", core.Command("top")),
				"node %s is short of memory: %d of %d MiB are available", u.Node, u.MemoryAvailable>>20, u.Memory>>20))
		}
	}
	return out
}

func diskRisks(node string, d *core.Disk) []core.Risk {
	var what string
	var hasStopped bool
	switch {
	case d.IsNearlyFull() && d.IsFull():
		what, hasStopped = fmt.Sprintf("is full: %d of %d MiB are free", d.Free>>20, d.Size>>20), true
	case d.LacksInodes():
		what, hasStopped = fmt.Sprintf("has only %d inodes left", d.FreeInodes), d.FreeInodes == 0
	case d.IsNearlyFull():
		what = fmt.Sprintf("is nearly full: %d of %d MiB are free", d.Free>>20, d.Size>>20)
	default:
		return nil
	}
	return []core.Risk{about(d.Path, nodeRisk(node, core.ProblemDiskFull, criticalIf(hasStopped),
		core.Hintf("delete files, or enlarge it; `%s` shows the snapshots that take space",
			core.Command("volume snapshot list")),
		"the disk of %s on %s %s", d.Path, node, what))}
}
