package state

import (
	"hash/maphash"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

var sumSeed = maphash.MakeSeed()

// sumOf returns the hash by which a value is compared with the stored one. It is valid in this process only.
func sumOf(value []byte) uint64 { return maphash.Bytes(sumSeed, value) }

// isRepetition reports whether a loop of the leader or of an agent writes only values that are stored already. Such a
// transaction is not proposed (I14). That of a client is: it may ask for another attempt, and the log says who did.
func (tx *Tx) isRepetition(ops []core.Op) bool {
	if isLoop := tx.meta.Principal == "controller" || strings.HasPrefix(tx.meta.Principal, "agent:"); !isLoop {
		return false
	}
	return !slices.ContainsFunc(ops, func(op core.Op) bool {
		stored := lookup(tx.view, op.Kind, op.ID)
		return op.Delete || stored == nil || stored.sum != sumOf(op.Value)
	})
}
