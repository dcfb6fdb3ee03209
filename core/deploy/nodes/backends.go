package nodes

import (
	"cmp"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/targets"
)

// isRestoring reports whether a new lease must begin paused: the original cluster may have got its target after the
// snapshot.
func isRestoring(r state.Reader) bool {
	for id, lease := range state.Leases.All(r) {
		if lease.Paused && !lease.GivenUp && len(targets.On(r, id)) > 0 {
			return true
		}
	}
	return state.Recoveries.Seq(r, core.RecoveryObject) != 0
}

// keepReaching drops the nodes that have another backend than the lease. If none is left, and nothing uses the
// target, the lease forgets its backend instead.
func (t *candidates) keepReaching(r state.Reader, lease *core.Lease) {
	all, hadUsable := t.nodes, t.findBest("") != ""
	t.nodes = slices.DeleteFunc(slices.Clone(all), func(c candidate) bool {
		return targets.Differs(lease, c.node, c.backend)
	})

	if hadUsable && len(t.nodes) == 0 && len(targets.Services(r, lease)) == 0 {
		t.nodes, lease.Backend, lease.BackendFrom = all, core.Backend{}, ""
	}
}

// noteHolder stores in a lease what its holder has reported.
func (t *candidates) noteHolder(lease *core.Lease) {
	for _, c := range t.nodes {
		if c.node != lease.Node || !c.healthy || c.away {
			continue
		}

		lease.GivenUp = lease.GivenUp && lease.Paused
		if !c.backend.IsZero() {
			identity := cmp.Or(c.backend.Identity, lease.Backend.Identity)
			lease.Backend, lease.BackendFrom = core.Backend{Identity: identity, Settings: c.backend.Settings}, c.node
		}
	}
}
