package state

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// derivedMoves has the newest move in which each service takes part.
var derivedMoves = Derive(func(r Reader) map[string]core.VolumeMove {
	moves := map[string]core.VolumeMove{}
	for _, move := range VolumeMoves.All(r) {
		for _, service := range move.Services() {
			other := moves[service]
			isLater := VolumeMoves.Seq(r, move.Service) >= VolumeMoves.Seq(r, other.Service)
			if move.IsActive() || !other.IsActive() && isLater {
				moves[service] = move
			}
		}
	}
	return moves
}, core.KindVolumeMove)

// VolumeMoveOf returns the newest move in which a service takes part, with its current progress.
func VolumeMoveOf(r Reader, service string) (core.VolumeMove, bool) {
	move, there := derivedMoves.Of(r)[service]
	if status, _ := VolumeStatuses.Get(r, move.ProgressID()); move.IsActive() && status.Progress != nil {
		move.Progress = *status.Progress
	}
	return move, there
}

// isMoveOf reports whether a move is about a volume, and not about an earlier one with its name.
func isMoveOf(r Reader, move *core.VolumeMove, vol *core.Volume) bool {
	isLater := move.IsActive() || VolumeMoves.Seq(r, move.Service) >= Volumes.Seq(r, vol.ID())
	hasBroughtIt := slices.ContainsFunc(move.Volumes, func(v core.VolumeName) bool {
		return v.ID() == vol.ID() && v.Number+1 == vol.Number && move.State == core.VolumeMoved
	})
	return move.Has(vol.ID()) && (isLater || hasBroughtIt || !move.Created.Before(vol.Created))
}

// MovesVolumesAway reports whether a node is drained, and its drain moves volumes. Until they have moved, the node
// stays open for their services: otherwise a crash or a failed move would be an outage.
func MovesVolumesAway(r Reader, node string) bool {
	member, _ := Members.Get(r, node)
	described, _ := Nodes.Get(r, node)
	return member.State == core.MemberActive && member.Drain != nil && !member.Drain.Interrupt && described.Shutdown == nil
}

// CanTransfer reports whether a node can send and receive volumes.
func CanTransfer(r Reader, node string) bool {
	described, _ := Nodes.Get(r, node)
	return described.Transfers
}

// ManagedVolumesOn returns the services that have volumes on a node in directories that instar manages, sorted.
func ManagedVolumesOn(r Reader, node string) (services []string) {
	for _, vol := range Volumes.All(r) {
		if vol.Exists() && vol.Node == node && vol.Source == "" &&
			(len(services) == 0 || services[len(services)-1] != vol.Service) {
			services = append(services, vol.Service)
		}
	}
	return services
}

// HasLostSource reports whether a move has failed after its first copy, and the node of the volumes is at least in the
// given state. Then that copy may be the last data.
func HasLostSource(r Reader, m *core.VolumeMove, least core.NodeState) bool {
	return m.State == core.VolumeFailed && !m.Ready.IsZero() && WhyUnavailable(r, m.From, least) != ""
}
