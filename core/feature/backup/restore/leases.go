package restore

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state/targets"
)

// pauseLeases returns the writes that pause the shared targets. The restored cluster may be a trial, and reaches the
// API of a cloud from any network. A cluster that is restored while it runs keeps the leases that it has.
func (n *Node) pauseLeases(ctx context.Context, snapshot Lister, clusterID string) ([]core.Op, error) {
	restored, err := decodeAll[core.Lease](ctx, snapshot, core.KindLease)
	if err != nil {
		return nil, err
	}
	leases, err := decodeAll[core.Lease](ctx, n.Store, core.KindLease)
	if err != nil {
		return nil, err
	}
	if n.Store.ClusterID() != clusterID {
		leases = nil
	}

	kept := len(leases)
	for _, l := range restored {
		if !slices.ContainsFunc(leases, func(own core.Lease) bool { return own.ID() == l.ID() }) {
			leases = append(leases, core.Lease{
				Format: core.Format, Kind: l.Kind, Driver: l.Driver, Target: l.Target, Backend: l.Backend, Paused: true,
			})
		}
	}
	if len(leases) > kept {
		if err := n.Dir.NotePaused(true); err != nil {
			return nil, err
		}
	}

	ops, err := putAll(core.KindLease, leases, (*core.Lease).ID)
	if err != nil {
		return nil, err
	}

	// What the targets had at the time of the snapshot says nothing about today.
	found, err := decodeAll[core.Finding](ctx, snapshot, core.KindFinding)
	for _, f := range found {
		if slices.ContainsFunc(leases, func(l core.Lease) bool { return targets.IsOf(&l, f.Driver, f.Target) }) {
			id := core.FindingID(f.Node, f.Driver, f.Target, f.Instance)
			ops = append(ops, core.Op{Kind: core.KindFinding, ID: id, Delete: true, IfSeq: core.AnySeq})
		}
	}
	return ops, err
}
