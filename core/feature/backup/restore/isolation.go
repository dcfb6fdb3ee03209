package restore

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// isolate returns the write that holds back the loops which act outside of the cluster (loop.Loop.ActsOutside). The
// restored cluster may be a trial beside the original. A cluster that is restored while it runs stays as it is.
func (n *Node) isolate(ctx context.Context, snapshot Lister, clusterID string) ([]core.Op, error) {
	isolations, err := decodeAll[core.Isolation](ctx, n.Store, core.KindIsolation)
	if err != nil {
		return nil, err
	}
	if n.Store.ClusterID() != clusterID {
		needsIt, err := namesOutside(ctx, snapshot)
		if err != nil {
			return nil, err
		}
		if needsIt {
			isolations = []core.Isolation{{Format: core.Format, Since: time.Now().UTC().Round(0)}}
		}
	}
	if len(isolations) > 0 {
		return putAll(core.KindIsolation, isolations, func(*core.Isolation) string { return core.IsolationObject })
	}

	// The snapshot may be from the time before the operator ended the isolation.
	former, err := snapshot.List(ctx, core.KindIsolation, "", 0)
	if err != nil || len(former) == 0 {
		return nil, err
	}
	return []core.Op{{Kind: core.KindIsolation, ID: core.IsolationObject, Delete: true, IfSeq: core.AnySeq}}, nil
}

// namesOutside reports whether a snapshot gives one of those loops anything to do. Otherwise the operator need not act.
func namesOutside(ctx context.Context, snapshot Lister) (bool, error) {
	for _, kind := range []core.Kind{core.KindStream, core.KindCertificate, core.KindSchedule} {
		if objects, err := snapshot.List(ctx, kind, "", 0); err != nil || len(objects) > 0 {
			return true, err
		}
	}

	// A paused source applies nothing, but still reports to its forge.
	sources, err := decodeAll[core.Source](ctx, snapshot, core.KindSource)
	return slices.ContainsFunc(sources, func(s core.Source) bool { return s.Spec.Forge != nil }), err
}
