package state

import "github.com/instarhq/instar/core"

// IsFrozen reports whether the cluster was restored from a snapshot, and the recovery waits for its approval. The
// restored state may be older than what runs, so nothing may be changed because of it.
//
// Loops of the leader do not ask: their runner stops them, and Update refuses their transactions. Code that acts on a
// node asks before it changes anything there.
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
		WithHint("check `instar recovery show`, then run `instar recovery approve`")
}
