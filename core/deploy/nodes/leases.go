package nodes

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/platform/heartbeat"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/findings"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk"
)

const (
	// unhealthyFor is how long a holder's target may be unhealthy before the lease moves to a node with a healthy one.
	unhealthyFor = 15 * time.Second
	// maxMoves limits the instances that one transaction gives to another node.
	maxMoves = 2000
)

// leaseAssigner gives the leases of shared targets to nodes that can use them. To move a lease while its holder is
// alive, it first takes the lease back. After FenceTime the holder cannot act any more, and another node gets the
// lease. A new leader does not know when a lease was taken back, so it counts from the start of its leadership.
type leaseAssigner struct {
	*watcher
	began  time.Time            // the start of this leadership
	taken  map[string]time.Time // when this leader took a lease back
	unfit  map[string]time.Time // since when the holder's target is unhealthy
	behind bool                 // instances may still have an earlier holder as their node
}

func newLeaseAssigner(w *watcher) *leaseAssigner {
	return &leaseAssigner{
		watcher: w, began: time.Now(), taken: map[string]time.Time{}, unfit: map[string]time.Time{}, behind: true,
	}
}

// reconcile writes the leases that must change, and gives their instances to the new holders.
func (a *leaseAssigner) reconcile(ctx context.Context) error {
	if len(a.decide(a.State.View())) > 0 {
		meta := core.VerbLeaseGive.By(loop.Principal, "")
		var given, moved []core.Lease
		_, err := a.State.Update(ctx, meta, func(tx *state.Tx) error {
			given, moved = a.decide(tx), nil
			for i := range given {
				verb, reason := core.VerbLeaseGive, given[i].Driver+"/"+given[i].Target+" to "+given[i].Node
				if given[i].Node == "" {
					verb, reason = core.VerbLeaseTake, given[i].Driver+"/"+given[i].Target
				}
				tx.Describe(verb, reason)
				if old, _ := state.Leases.Get(tx, given[i].ID()); old.Epoch != given[i].Epoch {
					moved = append(moved, given[i])
				}
				state.Leases.Put(tx, given[i].ID(), given[i])
				findings.Follow(tx, &given[i])
			}
			assignHolders(tx, maxMoves)
			return nil
		})
		if err != nil {
			return err
		}
		for i := range moved {
			a.noteTime(&moved[i])
		}
	}
	return a.moveInstances(ctx)
}

// noteTime stores when a lease was taken back.
func (a *leaseAssigner) noteTime(l *core.Lease) {
	id := core.LeaseID(core.DriverKind(l.Kind), l.Driver, l.Target)
	delete(a.unfit, id)
	delete(a.taken, id)
	if l.Node == "" {
		a.taken[id] = time.Now()
	}
	a.behind = true
}

// moveInstances gives the instances of shared targets to the holders of the leases, as many as fit into one
// transaction.
func (a *leaseAssigner) moveInstances(ctx context.Context) error {
	if !a.behind {
		return nil
	}
	more := false
	meta := core.VerbLeaseFollow.By(loop.Principal, "another node acts for them")
	_, err := a.State.Update(ctx, meta, func(tx *state.Tx) error {
		more = assignHolders(tx, maxMoves)
		return nil
	})
	if err == nil {
		a.behind = more
	}
	return err
}

// assignHolders sets the node of at most limit instances to the holder of their target's lease, and reports whether
// there are more.
func assignHolders(tx *state.Tx, limit int) (more bool) {
	holders := map[place.Key]string{}
	for _, l := range state.Leases.All(tx) {
		if l.Kind == string(core.DriverCompute) && l.Node != "" {
			holders[place.Key{Driver: l.Driver, Name: l.Target}] = l.Node
		}
	}
	if len(holders) == 0 {
		return false
	}
	var moved []core.Instance
	for _, inst := range state.Instances.All(tx) {
		holder, shared := holders[place.Key{Driver: inst.Driver, Name: inst.Target}]
		if !shared || inst.Node == holder {
			continue
		}
		if len(moved) == limit {
			more = true
			break
		}
		inst.Node = holder
		moved = append(moved, inst)
	}
	for _, inst := range moved {
		state.Instances.Put(tx, inst.ID, inst)
	}
	return more
}

// candidates are the nodes on which a shared target is configured.
type candidates struct {
	kind         core.DriverKind
	driver, name string
	nodes        []candidate // ordered by name
}

type candidate struct {
	node    string
	open    bool // it is ready, and neither drains nor leaves
	away    bool // it is unreachable or down
	healthy bool // its target is healthy
	backend core.Backend
}

// decide returns the leases that must be written.
func (a *leaseAssigner) decide(r state.Reader) []core.Lease {
	targets := map[string]*candidates{}
	for name, node := range state.Nodes.All(r) {
		if state.IsRemoved(r, name) {
			continue
		}
		for _, t := range node.Targets {
			// The scope is unknown while a driver starts.
			isShared := t.Scope == core.ScopeCluster || t.Scope == "" && state.Leases.Seq(r, t.ID()) != 0
			isOnlyRead := t.Kind == core.DriverMetrics && !state.HasCapability(r, t.Kind, t.Driver, string(sdk.CapWrite))
			if !isShared || isOnlyRead {
				continue
			}
			id := core.LeaseID(t.Kind, t.Driver, t.Name)
			if targets[id] == nil {
				targets[id] = &candidates{kind: t.Kind, driver: t.Driver, name: t.Name}
			}
			why := state.WhyClosed(r, name)
			targets[id].nodes = append(targets[id].nodes, candidate{
				node: name, open: why == "", away: why == string(core.NodeUnreachable) || why == string(core.NodeDown),
				healthy: t.Healthy, backend: t.Backend,
			})
		}
	}
	for id, l := range state.Leases.All(r) {
		if targets[id] == nil && l.Node != "" { // no node has it configured any more
			targets[id] = &candidates{kind: core.DriverKind(l.Kind), driver: l.Driver, name: l.Target}
		}
	}
	var out []core.Lease
	for _, id := range slices.Sorted(maps.Keys(targets)) {
		if next, changed := a.next(r, id, targets[id]); changed {
			out = append(out, next)
		}
	}
	return out
}

// next returns the new value of a lease, and whether it changes.
func (a *leaseAssigner) next(r state.Reader, id string, t *candidates) (core.Lease, bool) {
	lease, exists := state.Leases.Get(r, id)
	if !exists {
		lease = core.Lease{Format: core.Format, Kind: string(t.kind), Driver: t.driver, Target: t.name}
		lease.Paused = isRestoring(r)
	}
	before := lease

	t.keepReaching(r, &lease)
	lease = a.chooseHolder(lease, t, exists)
	t.noteHolder(&lease)
	return lease, !exists || lease != before
}

// chooseHolder returns the lease with its next holder.
func (a *leaseAssigner) chooseHolder(lease core.Lease, t *candidates, exists bool) core.Lease {
	id := lease.ID()
	if lease.Node != "" && a.canKeep(&lease, id, t) {
		return lease
	}
	free := lease.Epoch == 0 || a.isFenced(&lease, id)
	best := t.findBest(lease.Node)
	switch {
	case free && best != "":
		lease.Node = best
	case lease.Node != "":
		lease.Node = "" // another node gets it when the holder cannot act any more
	case !exists:
	default:
		return lease
	}
	lease.Epoch++
	if !exists && lease.Node == "" {
		lease.Epoch = 0 // it never had a holder
	}
	lease.Since = a.Now().UTC().Round(0)
	return lease
}

// canKeep reports whether the holder keeps its lease.
func (a *leaseAssigner) canKeep(lease *core.Lease, id string, t *candidates) bool {
	for _, c := range t.nodes {
		switch {
		case c.node != lease.Node:
			continue
		case c.open && c.healthy:
			delete(a.unfit, id)
			return true
		case t.findBest(lease.Node) == "":
			return true // no other node could use it
		case c.away:
			return !a.isFenced(lease, id)
		case c.open:
			if a.unfit[id].IsZero() {
				a.unfit[id] = time.Now()
			}
			return time.Since(a.unfit[id]) < unhealthyFor
		}
		return false // the node drains or leaves
	}
	return false
}

// isFenced reports whether the last holder of a lease cannot act any more.
func (a *leaseAssigner) isFenced(lease *core.Lease, id string) bool {
	if lease.Node != "" {
		sight, ok := a.liveness.Look(lease.Node)
		return ok && sight.Silent >= heartbeat.FenceTime
	}
	since := a.began
	if taken, ok := a.taken[id]; ok {
		since = taken
	}
	return time.Since(since) >= heartbeat.FenceTime
}

// findBest returns a node other than the holder that can use the lease; empty if there is none.
func (t *candidates) findBest(holder string) string {
	for _, c := range t.nodes {
		if c.open && c.healthy && c.node != holder {
			return c.node
		}
	}
	return ""
}

// hasOtherHolder reports whether the node of an instance is not the holder of its target's lease.
func hasOtherHolder(view *state.View, id string) bool {
	inst, ok := state.Instances.Get(view, id)
	if !ok {
		return false
	}
	lease, shared := state.Leases.Get(view, core.LeaseID(core.DriverCompute, inst.Driver, inst.Target))
	return shared && lease.Node != "" && lease.Node != inst.Node
}
