package problems

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// serviceRisks returns the services that cannot have their instances, or whose limits a node does not keep.
func serviceRisks(v *state.View) []core.Risk {
	var out []core.Risk
	for name, svc := range state.Services.All(v) {
		if canFailOver(v, name) {
			continue // replicaRisks has a better remedy than the removal of its node or its volume
		}
		if held, is := state.HeldBy(v, &svc); is && held.Instance != "" {
			r := serviceRisk(name, core.ProblemWaitsForNode, core.SeverityCritical, removalHint(v, name, held.Node.Node),
				"service %s waits for node %s", name, held.Node.Node)
			out = append(out, because(r, fmt.Sprintf(
				", which is %s: %s may still run there, and no other instance may run beside it",
				held.Node.Text(), held.Instance)))
		} else if vol, is := state.LostVolume(v, &svc); is {
			out = append(out, about(vol.ID(), serviceRisk(name, core.ProblemVolumeLost, core.SeverityCritical,
				lostVolumeHint(v, &vol),
				"service %s waits for volume %s, which was on node %s: that is not in the cluster any more",
				name, vol.ID(), vol.Node)))
		} else if waits := planning.AwaitedAfterRestore(v, &svc); len(waits) > 0 && state.IsAbsent(v, name, nil) {
			out = append(out, serviceRisk(name, core.ProblemServiceWaiting, core.SeverityWarning,
				core.Hintf("it starts anyway after its progress_deadline"),
				"service %s waits for %s", name, strings.Join(waits, "; ")))
		} else if svc.Unplaced != nil {
			out = append(out, serviceRisk(name, core.ProblemNoRoom, criticalIf(healthOf(v, &svc).isDown()),
				core.Hintf("start missing nodes or add some, scale services down, or lower the requirements of this one"),
				"service %s has no room for %s", name, unplaced(svc.Unplaced)))
		} else if svc.Unmet != nil {
			out = append(out, unmetRisk(&svc))
		}
		if svc.Maintenance {
			out = append(out, serviceRisk(name, core.ProblemMaintenance, core.SeverityWarning,
				core.Command("service maintenance", name, "off").Hint(),
				"service %s shows its maintenance page", name))
		}
		for _, m := range planning.MisplacedOf(v, &svc) {
			out = append(out, serviceRisk(name, core.ProblemMisplaced, core.SeverityWarning,
				core.Hintf("correct the node's labels, or move the instance: %s", core.Command("service rebalance", name)),
				"service %s: %s violates a constraint: %s", name, m.Instance, m.Reason))
		}
		revision, _ := state.Revisions.Get(v, core.RevisionID(name, svc.Revision))
		for _, line := range core.LimitsNotKept(&revision.Spec, state.Nodes.All(v)) {
			out = append(out, serviceRisk(name, core.ProblemLimitNotEnforced, core.SeverityWarning,
				core.Hint{}, "service %s: %s", name, line))
		}
	}
	return out
}

func unmetRisk(svc *core.Service) core.Risk {
	r := serviceRisk(svc.Name, core.ProblemNoRoom, core.SeverityWarning,
		core.Hintf("add a node, or scale other services down; details: %s", core.Command("scale explain", svc.Name)),
		"service %s needs %s for its load, but lacks %s",
		svc.Name, english.Count(svc.Unmet.Instances, "more instance"), svc.Unmet.Reason)
	r.Since = svc.Unmet.Since
	return r
}

// lostVolumeHint recommends only data that exists, and an empty volume only if no copy has the last data.
func lostVolumeHint(v *state.View, vol *core.Volume) core.Hint {
	if refill := refillHint(v, vol.Service); !refill.IsZero() {
		return refill
	}

	empty := core.Hintf("begin with an empty volume: %s", core.Command("volume remove", vol.ID()))
	if vol.Source != "" && !state.LastBackup(v, vol).IsZero() {
		return core.Hintf("bring back %s: %s", vol.Source, core.Command("backup restore", vol.Service, "-volume", vol.Name))
	}

	data := planning.DataOf(v, vol.Service, nil, time.Time{}).Of(vol.Name)
	switch advice := data.Hint(); {
	case slices.ContainsFunc(data.Places, func(p core.DataPlace) bool { return p.Kind == core.DataCopy }):
		return advice
	case !advice.IsZero():
		return core.Hintf("%s; or %s", advice, empty)
	}
	return core.Hintf("no snapshot in the cluster has its data; to %s", empty)
}

// removalHint says how to give up the node for which a service waits, and what is left of its data then.
func removalHint(v *state.View, service, node string) core.Hint {
	const removal = "if you have made sure that it is off: %s"
	hint := core.Hintf(removal, core.Command("cluster remove", node))
	data := planning.DataOf(v, service, nil, time.Time{})
	if len(data.Places) == 0 || data.Places[0].Kind != core.DataVolume {
		return hint
	}
	if refill := refillHint(v, service); !refill.IsZero() {
		return core.Hintf(removal+". Then %s", core.Command("cluster remove", node, "-wait"), refill)
	}

	data.Places = slices.DeleteFunc(data.Places, func(p core.DataPlace) bool { return p.Node == node })
	return core.Hintf("%s. That gives up the newest data; then %s", hint,
		cmp.Or(data.Hint(), core.Hintf("no copy or backup has any")))
}

// imbalanceRisk reports that one node has far more instances than another, if a rebalance would move some.
func (f *Finder) imbalanceRisk(v *state.View) []core.Risk {
	on := map[string]int{}
	for name, node := range state.Nodes.All(v) {
		status, _ := state.NodeStatuses.Get(v, name)
		member, joined := state.Members.Get(v, name)
		open := (status.State == "" || status.State == core.NodeReady) &&
			(!joined || member.State == core.MemberActive && member.Drain == nil)
		for i := range node.Targets {
			if t := &node.Targets[i]; open && t.Kind == core.DriverCompute && t.Scope != core.ScopeCluster && t.Healthy {
				on[name] = 0
			}
		}
	}
	for _, inst := range state.Instances.All(v) {
		if _, open := on[inst.Node]; open && inst.Run == "" {
			on[inst.Node]++
		}
	}
	fullest, emptiest := "", ""
	for name, n := range on {
		if fullest == "" || n > on[fullest] || n == on[fullest] && name < fullest {
			fullest = name
		}
		if emptiest == "" || n < on[emptiest] || n == on[emptiest] && name < emptiest {
			emptiest = name
		}
	}
	if on[fullest] < 2*on[emptiest]+2 {
		return nil
	}
	if !f.movable.helps(f.CanRebalance) {
		return nil
	}
	return []core.Risk{risk(core.ProblemImbalance, core.SeverityNotice,
		core.Hintf("`%s` lists the moves, and makes them", core.Command("service rebalance")),
		"instances are spread unevenly: %s has %d, %s has %d", fullest, on[fullest], emptiest, on[emptiest])}
}

// movable caches whether a rebalance would move instances. If it would not, finding that out takes long, and every
// status needs it. So it is asked again only after a hundred times as long as it took.
type movable struct {
	mu    sync.Mutex
	until time.Time
	yes   bool
}

func (m *movable) helps(canRebalance func() bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if began := time.Now(); began.After(m.until) {
		m.yes = canRebalance()
		m.until = time.Now().Add(100 * time.Since(began))
	}
	return m.yes
}

// sourceRisks returns a risk for each source that the cluster does not follow because of an error, and for what differs
// from Git.
func sourceRisks(v *state.View) (out []core.Risk) {
	for name, source := range state.Sources.All(v) {
		view := state.SourceView(v, source)
		if view.State.IsFailure() {
			out = append(out, about(name, risk(core.ProblemSourceFails, core.SeverityWarning,
				core.Command("source show", name).Hint(), "source %s: %s", name, view.Message)))
		}
		hint := core.Hintf("change its declaration in Git, or apply the whole branch again: %s",
			core.Command("source sync", name))
		if view.State == core.SourcePaused {
			hint = core.Hintf("to apply the whole branch again: %s", core.Command("source resume", name))
		}
		for _, d := range view.Differences {
			differs := about(name, risk(core.ProblemSourceDiffers, core.SeverityWarning,
				hint, "%s %s differs from source %s: %s", d.Kind, d.Name, name, d.Message))
			if d.Kind == core.KindService {
				differs.Service = d.Name
			}
			out = append(out, differs)
		}
	}
	return out
}
