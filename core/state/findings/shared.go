package findings

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/targets"
)

// The findings of a shared target belong to the target. Like its instances, they name the holder of its lease.

// Follow gives the findings of a shared target to the holder of its lease.
func Follow(tx *state.Tx, lease *core.Lease) {
	if lease.Node == "" {
		return
	}
	for id, f := range at(tx, lease) {
		if f.Node == lease.Node {
			continue
		}

		state.Findings.Delete(tx, id)
		if f.Class != core.ClassListed { // the new holder must look itself
			f.Node = lease.Node
			state.Findings.Put(tx, core.FindingID(f.Node, f.Driver, f.Target, f.Instance), f)
		}
	}
}

// Forget deletes the findings of a shared target.
func Forget(tx *state.Tx, lease *core.Lease) {
	for id := range at(tx, lease) {
		state.Findings.Delete(tx, id)
	}
}

// IsListed reports whether the holder of a compute target's lease has reported its instances.
func IsListed(r state.Reader, lease *core.Lease) bool {
	return state.Findings.Seq(r, core.FindingID(lease.Node, lease.Driver, lease.Target, "")) != 0
}

// MayReport reports whether a finding is from the node that manages its target.
func MayReport(r state.Reader, f *core.Finding) bool {
	lease, shared := targets.ComputeLease(r, f.Driver, f.Target)
	return !shared || lease.Node == f.Node
}

// at returns the findings of a shared target by id.
func at(r state.Reader, lease *core.Lease) map[string]core.Finding {
	found := map[string]core.Finding{}
	for id, f := range state.Findings.All(r) {
		if targets.IsOf(lease, f.Driver, f.Target) {
			found[id] = f
		}
	}
	return found
}
