package nodes

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/heartbeat"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

const (
	// unreachableAfter is how long heartbeats of a node may be missing. After an election it is twice as long, because
	// the nodes must find the new leader first.
	unreachableAfter = 3 * time.Second
	// stableFor is how long heartbeats must arrive from an unreachable node before it is ready again. So an unstable
	// link does not move the traffic again and again.
	stableFor = time.Second
	// maxSettle is how long a node that answers again may take to report its instances.
	maxSettle = 20 * time.Second
	// If more than half of the nodes fall silent at the same time, all limits are stormFactor times as long: perhaps
	// only the leader has no network, and moving half of all instances would cause an outage.
	massOutageFactor = 3

	defaultNodeGrace = 30 * time.Second
)

// stateVerbs names the transactions that change the state of a node.
var stateVerbs = map[core.NodeState]core.Verb{
	core.NodeReady:       core.VerbNodeReady,
	core.NodeUnreachable: core.VerbNodeUnreachable,
	core.NodeDown:        core.VerbNodeDown,
}

// updateStatuses writes all changes of node states in one transaction.
func (w *watcher) updateStatuses(ctx context.Context) error {
	if len(w.changedStatuses(w.State.View())) == 0 {
		return nil
	}
	meta := core.VerbNodeStatus.By(loop.Principal, "")
	_, err := w.State.Update(ctx, meta, func(tx *state.Tx) error {
		next := w.changedStatuses(tx)
		for i := range next {
			tx.Describe(stateVerbs[next[i].State], next[i].Node+": "+next[i].Reason)
			state.NodeStatuses.Put(tx, next[i].Node, next[i])
		}
		return nil
	})
	return err
}

// changedStatuses returns the new status of each node whose state has changed.
func (w *watcher) changedStatuses(r state.Reader) []core.NodeStatus {
	sights := map[string]heartbeat.Sight{}
	now := w.Now().UTC().Round(0)
	for _, name := range expectedNodes(r) {
		sight, ok := w.liveness.Look(name)
		if !ok {
			return nil
		}
		if m, ok := state.Members.Get(r, name); ok {
			sight.Silent = limitSilence(sight.Silent, now.Sub(m.Joined))
		}
		sights[name] = sight
	}
	limits := limitsOf(r, sights)
	maps.DeleteFunc(w.gaps, func(name string, _ *gapHistory) bool { return !sights[name].Heard })
	var out []core.NodeStatus
	for _, name := range slices.Sorted(maps.Keys(sights)) {
		sight := sights[name]
		old, _ := state.NodeStatuses.Get(r, name)
		isFlapping := w.isFlapping(name, &old, &sight, limits.storm)
		next, reason := limits.nextState(old, state.NodeStatuses.Seq(r, name), &sight, now)
		mayStore := state.HasLevel(r, core.LevelOutcomes)
		isGone := w.hasVanished(name, &sight, limits) && mayStore && old.State == core.NodeUnreachable
		switch {
		case isFlapping:
			next, reason = limits.flappingState(&old, mayStore, now), flappingReason
		case next != "":
		case old.Flapping:
			next, reason = old.State, "it does not flap any more, but is not ready"
		case isGone && !old.Vanished:
			next, reason = old.State, "its machine does not answer either"
		}
		if next == "" {
			continue
		}

		status := core.NodeStatus{Format: core.Format, Node: name, State: next, Since: now, Reason: reason}
		status.Flapping = isFlapping && mayStore
		if next == old.State {
			status.Since = old.Since
			status.Vanished = isGone || old.Vanished
		}
		if node, _ := state.Nodes.Get(r, name); next != core.NodeReady && node.Shutdown != nil &&
			!node.Shutdown.Ended.IsZero() {
			status.State, status.Planned, status.Reason = core.NodeDown, true, "its machine has shut down"
		}
		out = append(out, status)
	}
	return out
}

// isFlapping reports whether a node flaps. The finding of an earlier leader counts, too.
func (w *watcher) isFlapping(node string, old *core.NodeStatus, sight *heartbeat.Sight, isMassOutage bool) bool {
	if w.gaps[node] == nil {
		w.gaps[node] = &gapHistory{}
	}
	if w.gaps[node].observe(sight, isMassOutage, time.Now()) {
		return true
	}
	return old.Flapping && !isSteady(sight)
}

const flappingReason = "its heartbeats stop again and again"

// flappingState returns the state to write for a node that flaps; empty: the stored status is right. The node becomes
// down although it is never silent for long, or its instances would never be replaced.
func (l limits) flappingState(old *core.NodeStatus, mayStore bool, now time.Time) core.NodeState {
	switch {
	case old.State != core.NodeUnreachable && old.State != core.NodeDown:
		return core.NodeUnreachable
	case old.State == core.NodeUnreachable && now.Sub(old.Since) > l.down-l.unreachable:
		return core.NodeDown
	case mayStore && !old.Flapping:
		return old.State
	}
	return ""
}

// limitSilence limits the silence of a node to the time since it joined. A negative time, after the clock was set back,
// is ignored.
func limitSilence(silent, member time.Duration) time.Duration {
	if member < 0 {
		return silent
	}
	return min(silent, member)
}

// expectedNodes returns the nodes that should send heartbeats: all members, and all that have a node object.
func expectedNodes(r state.Reader) []string {
	names := map[string]struct{}{}
	for name := range state.Nodes.All(r) {
		names[name] = struct{}{}
	}
	for name, m := range state.Members.All(r) {
		names[name] = struct{}{}
		if m.State == core.MemberRemoved {
			delete(names, name)
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// limits says how long a node may be silent.
type limits struct {
	unreachable, down time.Duration
	storm             bool // most nodes are silent
}

// limitsOf returns the limits, which are longer if most nodes are silent. Nodes that are down already do not count.
func limitsOf(r state.Reader, sights map[string]heartbeat.Sight) limits {
	l := limits{unreachable: unreachableAfter, down: defaultNodeGrace}
	if cluster, ok := state.Clusters.Get(r, core.ClusterObject); ok && cluster.NodeGrace > 0 {
		l.down = cluster.NodeGrace.Std()
	}
	all, silent := 0, 0
	for name, sight := range sights {
		if s, _ := state.NodeStatuses.Get(r, name); s.State == core.NodeDown {
			continue
		}
		all++
		if sight.Silent > unreachableAfter {
			silent++
		}
	}
	if silent >= 2 && 2*silent > all {
		l.unreachable, l.down, l.storm = massOutageFactor*l.unreachable, massOutageFactor*l.down, true
	}
	return l
}

// nextState returns the new state of a node, and the reason; empty if it does not change. written is the sequence
// number of the record that wrote old.
func (l limits) nextState(
	old core.NodeStatus, written uint64, sight *heartbeat.Sight, _ time.Time,
) (next core.NodeState, reason string) {
	unreachable := l.unreachable
	if !sight.Heard {
		unreachable *= 2
	}
	silent := sight.Silent > unreachable
	text := fmt.Sprintf("no heartbeat for %s", sight.Silent.Round(100*time.Millisecond))
	if l.storm {
		text += ", like most nodes"
	}
	switch old.State {
	case core.NodeUnreachable, core.NodeDown:
		switch {
		case l.isReady(written, sight):
			return core.NodeReady, "heartbeats arrive again"
		case old.State == core.NodeUnreachable && silent && sight.Silent > l.down:
			return core.NodeDown, text
		}
	default:
		if silent {
			return core.NodeUnreachable, text
		}
	}
	return "", ""
}

// isReady reports whether an unreachable node is ready again: its heartbeats are stable, its agent has the newer
// decisions, and it has reported its instances.
func (l limits) isReady(written uint64, sight *heartbeat.Sight) bool {
	return sight.Heard && sight.Silent <= unreachableAfter && sight.Steady >= stableFor && sight.Beat.Seq >= written &&
		(sight.Beat.Settled || sight.Steady > maxSettle)
}
