package replica

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/keep"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// inherit begins a copy with the data that this node has already. So a service can fail over at once after a move or a
// failover, and the first round sends only changes. No holder of the copy may run.
func (n *Node) inherit(r state.Reader, replica *core.VolumeReplica) error {
	own := n.cfg.Dir.ReadHeld(replica.Service)
	if !isAtSource(r, replica) || n.whyReplaced(r, &own, nil) != "" {
		return nil
	}

	if former, held := n.findOldSide(r, replica); len(former) > 0 {
		return n.cfg.Dir.Demote(former, &held)
	}

	if n.cfg.Dir.Holds(&own, replica.Volumes) {
		return nil
	}
	for _, before := range n.cfg.Dir.AllHeld() { // another service may have been the first of the group
		held := n.renumber(r, &before, replica)
		isOnlyData := own.Slot == "" && len(held.Volumes) > 0
		if isOnlyData || n.cfg.Dir.Holds(&held, replica.Volumes) {
			return n.cfg.Dir.WriteHeld(&held)
		}
	}
	return nil
}

// findOldSide returns the directories that the latest move of all volumes of a copy has left here, and their
// description as that copy.
func (n *Node) findOldSide(r state.Reader, replica *core.VolumeReplica) ([]core.VolumeName, volumedir.Held) {
	var former []core.VolumeName
	held := volumedir.Held{
		Service: replica.Service, Volumes: replica.Volumes, Method: byRsync, Identities: map[string]string{},
	}

	present := n.cfg.Dir.AllVolumes()
	for _, v := range replica.Volumes {
		v.Number--
		facts, _ := state.VolumeToKeep(r, v.ID())
		passed, isContinued := keep.Follow(keep.Data{Node: n.cfg.Node, Number: v.Number}, facts)
		held.Slot, held.Taken, held.Generation = "left-"+passed.Identity, passed.Taken, passed.Generation
		held.Identities[v.ID()] = passed.Identity

		switch {
		case !isContinued:
			return nil, held
		case slices.Contains(present, v):
			former = append(former, v)
		case !n.cfg.Dir.ReplicaSlots(v).Has(held.Slot): // else a crash has interrupted Demote
			return nil, held
		}
	}
	return former, held
}

// renumber describes the volumes of an earlier copy that a copy continues, with their current numbers.
func (n *Node) renumber(r state.Reader, before *volumedir.Held, replica *core.VolumeReplica) volumedir.Held {
	held := *before
	held.Service, held.Move, held.Volumes, held.Identities = replica.Service, "", nil, map[string]string{}
	for _, v := range n.cfg.Dir.HeldVolumes(before) {
		facts, _ := state.VolumeToKeep(r, v.ID())
		passed, isContinued := keep.Follow(n.copyData(before, v), facts)
		v.Number = facts.Number
		if isContinued && slices.Contains(replica.Volumes, v) {
			held.Volumes, held.Identities[v.ID()] = append(held.Volumes, v), passed.Identity
		}
	}
	return held
}
