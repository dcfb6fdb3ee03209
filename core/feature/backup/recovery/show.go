package recovery

import (
	"cmp"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/findings"
	"github.com/instarhq/instar/core/state/targets"
)

// Show returns the current recovery with its findings; CodeNotFound if there is none.
func Show(r state.Reader) (core.RecoveryView, error) {
	recovery, err := state.Recoveries.Find(r, core.RecoveryObject)
	if err != nil && len(findings.Unknown(r)) > 0 {
		return core.RecoveryView{}, core.Errorf(core.CodeNotFound, "no recovery is in progress").
			WithHint("`instar instance list` shows the unknown instances that the last one has left; to stop them: %s",
				findings.StopUnknownCommand)
	}
	if err != nil {
		return core.RecoveryView{}, core.Errorf(core.CodeNotFound, "no recovery is in progress").
			WithHint("one begins with a restore: instar snapshot restore FILE")
	}
	v := core.RecoveryView{
		Recovery: recovery, Silent: Unreported(r), Classes: map[core.Class]int{}, PausedSources: findings.PausedSources(r),
	}
	var newest uint64
	for id, l := range state.Lineages.All(r) {
		if seq := state.Lineages.Seq(r, id); seq > newest {
			newest, v.Restored = seq, &l
		}
	}
	for _, f := range state.Findings.All(r) {
		if f.Class == core.ClassListed {
			continue
		}
		f.Destroy = f.Destroy || recovery.Approved.IsZero() && mustStopFirst(r, &f)
		v.Classes[f.Class]++
		v.Findings = append(v.Findings, f)
	}
	return v, nil
}

// Unreported lists the compute targets that have not reported their instances yet. It includes the targets of all
// active members that are not down, because these may have instances that the state lacks. It also includes each target
// that has an instance in the state, even if its node is down. Paused targets are left to their resume.
func Unreported(r state.Reader) []string {
	listed, nodes := map[findings.Target]bool{}, map[string]bool{}
	for _, f := range state.Findings.All(r) {
		if f.Class == core.ClassListed {
			listed[findings.Target{Node: f.Node, Driver: f.Driver, Name: f.Target}] = true
			nodes[f.Node] = true
		}
	}
	for name, m := range state.Members.All(r) {
		if status, _ := state.NodeStatuses.Get(r, name); m.State == core.MemberActive && status.State != core.NodeDown {
			nodes[name] = true
		}
	}
	silent := map[string]bool{}
	add := func(t findings.Target) {
		if !listed[t] {
			silent[t.Driver+"/"+t.Name+" on "+t.Node] = true
		}
	}
	for name := range nodes {
		node, ok := state.Nodes.Get(r, name)
		if !ok {
			silent["every target on "+name] = true // it has just joined, and has not reported its targets
		}
		for _, t := range node.Targets {
			if t.Kind == core.DriverCompute && t.Scope == core.ScopeNode {
				add(findings.Target{Node: name, Driver: t.Driver, Name: t.Name})
			}
		}
	}
	for id, inst := range state.Instances.All(r) {
		status, _ := state.InstanceStatuses.Get(r, id)
		_, shared := targets.ComputeLease(r, inst.Driver, inst.Target)
		if !shared && status.Phase >= core.InstanceRunning && !status.Phase.Over() {
			add(findings.Target{Node: inst.Node, Driver: inst.Driver, Name: inst.Target})
		}
	}
	for _, lease := range unlisted(r) {
		silent[lease.Driver+"/"+lease.Target+" on "+cmp.Or(lease.Node, "any node")] = true
	}
	out := make([]string, 0, len(silent))
	for s := range silent {
		out = append(out, s)
	}
	slices.SortFunc(out, strings.Compare)
	return out
}
