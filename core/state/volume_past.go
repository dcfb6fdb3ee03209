package state

import (
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/keep"
)

// Handover describes a finished move or failover for the volume that had a number before it.
func Handover(m *core.VolumeMove, number int) core.VolumeHandover {
	prefix, _, _ := strings.Cut(m.Name, "-")
	generation, _ := strconv.ParseUint(prefix, 10, 64) // 0 means unknown

	h := core.VolumeHandover{Number: number, From: m.From, Move: m.Name, Generation: generation, Taken: m.Ended}
	h.Compared = m.Comparison.IsComplete()
	if m.Failover != nil {
		h.Failover, h.Taken = true, m.Failover.Taken
	}
	return h
}

// Handovers returns the known moves and failovers of a volume, the oldest first. A leader below level 11 records only
// the newest one, as the move itself.
func Handovers(r Reader, vol *core.Volume) []core.VolumeHandover {
	if vol.Past != nil {
		return slices.Clone(vol.Past.Handovers)
	}
	move, _ := VolumeMoveOf(r, vol.Service)
	if move.State != core.VolumeMoved || move.Name != vol.Arrives {
		return nil
	}
	return []core.VolumeHandover{Handover(&move, vol.Number-1)}
}

// VolumeToKeep returns what package keep must know about the volume with an id, and the volume that has its data now.
// The two differ after a rename.
func VolumeToKeep(r Reader, id string) (facts keep.Volume, current core.Volume) {
	vol, _ := Volumes.Get(r, id)
	facts = keep.Volume{Number: vol.Number, Removed: vol.Removed, Handovers: Handovers(r, &vol), Copies: 1}

	current = vol
	for seen := map[string]bool{}; current.RenamedTo != "" && !seen[current.ID()]; {
		seen[current.ID()] = true
		current, _ = Volumes.Get(r, current.RenamedTo)
	}
	if vol.RenamedTo != "" && current.Exists() { // a rename raises Removed, but removes nothing
		facts.Removed = vol.Number - 1 - len(facts.Handovers)
	}

	g, _ := ReplicatedOf(r, current.Service)
	if slices.ContainsFunc(g.Volumes, func(name core.VolumeName) bool { return name.ID() == current.ID() }) {
		facts.Copies = g.Copies
	}
	return facts, current
}

// ClaimedDirectories returns the directories on a node that are volumes, also under a former name, or that the node
// must still turn into the volume snapshot of a failover.
func ClaimedDirectories(r Reader, node string) map[core.VolumeName]bool {
	claimed := map[core.VolumeName]bool{}
	for _, vol := range Volumes.By(r, ByNode, node) {
		if !vol.Exists() {
			continue
		}
		claimed[core.VolumeName{Service: vol.Service, Name: vol.Name, Number: vol.Number}] = true
		for _, name := range vol.FormerNames() {
			claimed[name] = true
		}
	}

	for _, s := range VolumeSnapshots.By(r, ByNode, node) {
		for _, v := range s.Volumes {
			if s.Abandoned && s.State != core.VolumeFailed {
				claimed[core.VolumeName{Service: s.Service, Name: v.Name, Number: v.Number}] = true
			}
		}
	}
	return claimed
}
