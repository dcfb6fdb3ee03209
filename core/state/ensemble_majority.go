package state

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// Majority returns the smallest number of members that is more than half of an ensemble.
func Majority(e *core.EnsembleSpec) int { return e.Size/2 + 1 }

// IsEnsembleUp reports whether a majority of the members is ready. without names instances that do not count; nil: all
// do.
func IsEnsembleUp(r Reader, e *core.EnsembleSpec, without func(*core.Instance) bool) bool {
	ready := 0
	for _, m := range EnsembleMembers(r, e) {
		isLeftOut := without != nil && without(&m.Instance)
		if m.Ready && !isLeftOut {
			ready++
		}
	}
	return ready >= Majority(e)
}

// CanDoWithout reports whether a caller with some needs can do without one of them: that is a member of an ensemble
// which is up. A caller that names only some members needs those very ones. without is that of IsEnsembleUp.
func CanDoWithout(r Reader, needs []string, service string, without func(*core.Instance) bool) bool {
	e := EnsembleOf(r, service)
	isUnnamed := func(member string) bool { return !slices.Contains(needs, member) }
	return e != nil && !slices.ContainsFunc(e.Members(), isUnnamed) && IsEnsembleUp(r, e, without)
}
