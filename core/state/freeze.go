package state

import (
	"strconv"
	"strings"

	"github.com/instarhq/instar/core"
)

// IsFrozen reports whether the cluster was restored from a snapshot, and the recovery waits for its approval. The
// restored state may be older than what runs, so nothing may be changed because of it.
//
// Code that changes something need not ask. Update refuses the transactions of loops and operations (Writer), and
// RunUnfrozen stops loops and the parts of a node.
func IsFrozen(r Reader) bool {
	recovery, exists := Recoveries.Get(r, core.RecoveryObject)
	return exists && recovery.Approved.IsZero()
}

// CheckNotFrozen returns the error with which a change is refused while IsFrozen.
func CheckNotFrozen(r Reader) error {
	if !IsFrozen(r) {
		return nil
	}
	return core.Errorf(core.CodeConflict,
		"the cluster was restored from a snapshot; changes are refused until the recovery is approved").
		WithHint("check `instar recovery show`, then run `instar recovery approve`; %s", core.WrongRestoreHint)
}

// IsIsolated reports whether the cluster may be a trial, which must send nothing to the places of the original.
func IsIsolated(r Reader) bool { return Isolations.Seq(r, core.IsolationObject) != 0 }

// floorShift gives each generation of a cluster 2^40 generations of routes. JSON readers are exact up to 2^53, which
// allows 2^13 generations of the cluster.
const floorShift = 40

// RouteFloor returns a number that is lower than the generation of each route that was written after the newest
// restore. Data planes may have routes that the restored state lacks: their generations are not above it. It is 0 if
// there never was a restore.
func RouteFloor(r Reader) uint64 { return (Generation(r) - 1) << floorShift }

// RouteClock returns a number that grows with each record, also across a restore. A route gets a generation above it,
// so it is newer than a deleted route with its name, which data planes remember.
func RouteClock(r Reader, seq uint64) uint64 { return RouteFloor(r) + seq }

// Generation returns the generation of the cluster: 1, and one more after each restore.
func Generation(r Reader) uint64 {
	generation := uint64(1)
	for origin := range Lineages.All(r) {
		_, last, _ := strings.Cut(origin[strings.Index(origin, "/")+1:], "/")
		last, _, _ = strings.Cut(last, ".") // without the branch
		if n, err := strconv.ParseUint(last, 10, 64); err == nil {
			generation = max(generation, n)
		}
	}
	return generation
}

// CurrentRecovery returns the current recovery; the zero Recovery if there is none.
func CurrentRecovery(r Reader) core.Recovery {
	recovery, _ := Recoveries.Get(r, core.RecoveryObject)
	return recovery
}
