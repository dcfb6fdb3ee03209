package volumes

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// keepCopies places the copies of volumes, and begins and advances failovers. It returns when the next fence is
// complete; 0: none waits.
func (c *controller) keepCopies(ctx context.Context, due loop.Due) (time.Duration, error) {
	for service := range c.dueReplicated(due) {
		for _, do := range []func(*step){(*step).placeReplicas, (*step).holdReverted, (*step).leaveNode} {
			err := c.update(ctx, service, do)
			if err != nil {
				return 0, err
			}
		}
	}
	return c.advanceFailovers(ctx)
}

// dueReplicated returns the services that have or need copies, and that a round must check.
func (c *controller) dueReplicated(due loop.Due) map[string]bool {
	view, all, names := c.State.View(), map[string]bool{}, map[string]bool{}
	for _, g := range state.AllReplicated(view) {
		all[g.Service] = true
	}
	for _, replica := range state.VolumeReplicas.All(view) {
		all[replica.Service] = true
	}
	if due.All || len(all) == 0 || slices.ContainsFunc(due.Changes, isAboutNode) {
		return all
	}
	for _, change := range due.Changes {
		for _, service := range state.VolumeGroup(view, change.Service) {
			if all[service] {
				names[service] = true
			}
		}
	}
	return names
}

// placeReplicas gives the volumes of a service the copies that it declares.
func (s *step) placeReplicas() {
	g, _ := state.ReplicatedOf(s.tx, s.service)
	if g.Service != s.service {
		s.dropReplicas()
		return
	}
	isSilent := isSilent(s.tx, g.Node)
	var replicas []core.VolumeReplica
	for _, replica := range replicasOf(s.tx, s.service) {
		if replica.Node == g.Node || state.IsRemoved(s.tx, replica.Node) || state.Nodes.Seq(s.tx, replica.Node) == 0 {
			s.deleteReplica(&replica)
			continue
		}
		s.acceptState(&replica)
		s.acceptComparison(&replica)
		s.noteRevert(&replica, &g)
		s.followSource(&replica, &g, isSilent)
		replicas = append(replicas, replica)
	}
	move, _ := state.VolumeMoveOf(s.tx, s.service)
	isHeld := state.RevertOf(s.tx, s.service) != nil
	if !isSilent && !isHeld && !move.IsActive() { // else no copy could be filled, or a switch may need one
		s.replaceReplicas(&g, replicas)
	}
}

// acceptState stores the state that the node of a copy has reported.
func (s *step) acceptState(replica *core.VolumeReplica) {
	reported, diskFails := state.TakeReplicaReport(s.tx, replica)
	if reported != replica.State || diskFails != replica.DiskFails {
		replica.State, replica.DiskFails = reported, diskFails
		state.VolumeReplicas.Put(s.tx, replica.ID(), *replica)
		s.tx.Describe(core.VerbVolumeCopies, "the copy on "+replica.Node+" is "+string(reported))
	}
}

// followSource tells a copy where the volumes are, and since when that node is silent.
func (s *step) followSource(replica *core.VolumeReplica, g *state.Replicated, isSilent bool) {
	if replica.Source == g.Node && slices.Equal(replica.Volumes, g.Volumes) && isSilent != replica.Silent.IsZero() {
		return
	}
	if !core.HasAllVolumes(replica.Volumes, g.Volumes) {
		replica.State = core.ReplicaEmpty
	}
	switch {
	case !isSilent:
		replica.Silent = time.Time{}
	case replica.Silent.IsZero() || replica.Source != g.Node:
		replica.Silent = s.now
	}
	replica.Source, replica.Volumes = g.Node, g.Volumes
	state.VolumeReplicas.Put(s.tx, replica.ID(), *replica)
	s.tx.Describe(core.VerbVolumeCopies, "the volumes or their node have changed")
}

// replaceReplicas adds copies until enough are on suitable nodes. The others stay until those are current.
func (s *step) replaceReplicas(g *state.Replicated, replicas []core.VolumeReplica) {
	var kept, surplus []core.VolumeReplica
	var nodes []string
	broken := withBadDisks(s.tx)
	poor := slices.Concat(behindDetours(s.tx, g.Node), broken)
	for _, best := range []core.ReplicaState{core.ReplicaCurrent, core.ReplicaBehind, core.ReplicaEmpty} {
		for _, replica := range replicas {
			isWanted := len(kept) < g.Copies-1 && !replica.DiskFails && !slices.Contains(poor, replica.Node)
			switch {
			case replica.State != best:
				continue
			case isWanted && planning.SuitsCopy(s.tx, g, replica.Node):
				kept = append(kept, replica)
			default:
				surplus = append(surplus, replica)
			}
			nodes = append(nodes, replica.Node)
		}
	}
	for len(kept) < g.Copies-1 {
		node, err := planning.Move{Service: g.Service, From: g.Node, Except: slices.Concat(nodes, poor)}.Target(s.tx)
		if err != nil && len(nodes) < g.Copies-1 { // a holder behind a detour is better than none
			node, err = planning.Move{Service: g.Service, From: g.Node, Except: slices.Concat(nodes, broken)}.Target(s.tx)
		}
		if err != nil {
			return // the status says why
		}
		replica := core.VolumeReplica{
			Format: core.Format, Service: g.Service, Node: node, Source: g.Node, Volumes: g.Volumes, State: core.ReplicaEmpty,
		}
		kept, nodes = append(kept, replica), append(nodes, node)
		state.VolumeReplicas.Put(s.tx, replica.ID(), replica)
		s.tx.Describe(core.VerbVolumeCopies, "copies are on "+strings.Join(nodes, ", "))
	}
	areCurrent := !slices.ContainsFunc(kept, func(r core.VolumeReplica) bool { return r.State != core.ReplicaCurrent })
	if !areCurrent {
		return
	}
	for i := range surplus {
		s.deleteReplica(&surplus[i])
	}
}

func withBadDisks(r state.Reader) (nodes []string) {
	for name, node := range state.Nodes.All(r) {
		if len(node.BadDisks) > 0 {
			nodes = append(nodes, name)
		}
	}
	return nodes
}

// behindDetours returns the nodes that should hold a copy only if no other can: its syncs would load a third node, and
// end with it.
func behindDetours(r state.Reader, source string) (nodes []string) {
	for name := range state.Nodes.All(r) {
		if state.HasDetour(r, name, source) {
			nodes = append(nodes, name)
		}
	}
	return nodes
}

// dropReplicas deletes the copies of a service that declares none. While the node of the volumes is silent they stay,
// because they may be all that is left.
func (s *step) dropReplicas() {
	for _, replica := range replicasOf(s.tx, s.service) {
		isWanted := func(name core.VolumeName) bool {
			vol, _ := state.Volumes.Get(s.tx, name.ID())
			return vol.Exists() && vol.Number == name.Number
		}
		if !isSilent(s.tx, replica.Source) || !slices.ContainsFunc(replica.Volumes, isWanted) {
			s.deleteReplica(&replica)
		}
	}
}

// keepOldSide gives the former node of a move a copy, which begins with the data that is there. Like any surplus copy,
// it stays until enough others are current.
func (s *step) keepOldSide(m *core.VolumeMove) {
	g, has := state.ReplicatedOf(s.tx, m.Service)
	if !has || g.Node != m.From {
		return
	}

	replica := core.VolumeReplica{
		Format: core.Format, Service: g.Service, Node: m.From, Source: m.To, State: core.ReplicaEmpty,
	}
	if m.Comparison.IsComplete() {
		replica.Verified = m.Comparison.Ended
	}
	for _, name := range g.Volumes {
		name.Number++
		replica.Volumes = append(replica.Volumes, name)
	}
	state.VolumeReplicas.Put(s.tx, replica.ID(), replica)
}

// canSetAside reports whether a node doubts before it deletes. An older one deletes what the store does not list.
func canSetAside(r state.Reader, node string) bool {
	described, _ := state.Nodes.Get(r, node)
	return described.Level >= core.LevelKeeping || state.HasLevel(r, core.LevelKeeping)
}

// checkCopiesKept refuses to replace lost data while the node of a copy would overwrite the last of it.
func checkCopiesKept(r state.Reader, service string) error {
	g, _ := state.ReplicatedOf(r, service)
	for _, replica := range g.Replicas(r) {
		mayBeLast := replica.State == core.ReplicaBehind || replica.State == core.ReplicaCurrent && isSilent(r, g.Node)
		if mayBeLast && !canSetAside(r, replica.Node) {
			return core.Errorf(core.CodeConflict, "the copy on node %s may have the newest data of %s, and that node's "+
				"version of instard would delete it", replica.Node, service).WithObject(core.KindService, service).
				WithHint("upgrade that node first, or start from the copy: %s", core.Command("volume failover", service))
		}
	}
	return nil
}

// deleteReplica ends the rounds of a copy. That is no order to delete its data: its node asks package keep.
func (s *step) deleteReplica(replica *core.VolumeReplica) {
	state.TakeReplicaReport(s.tx, replica)
	state.TakeRevertReport(s.tx, replica)
	s.forgetRevert(replica)
	s.noteDifferences(replica.Node, state.TakeComparison(s.tx, replica))
	state.VolumeReplicas.Delete(s.tx, replica.ID())
	s.tx.Describe(core.VerbVolumeCopies, "the copy on "+replica.Node+" is not needed any more")
}

// replicasOf returns the copies of a service as they are stored.
func replicasOf(r state.Reader, service string) (all []core.VolumeReplica) {
	for _, replica := range state.VolumeReplicas.By(r, state.ByService, service) {
		all = append(all, replica)
	}
	return all
}

func isSilent(r state.Reader, node string) bool {
	return state.WhyUnavailable(r, node, core.NodeUnreachable) != ""
}
