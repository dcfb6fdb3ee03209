package restore

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
)

// moveVolumeSnapshots returns the writes that assign snapshots of volumes to this node, because the restored snapshot
// file contains their data.
func (n *Node) moveVolumeSnapshots(ctx context.Context, snapshot Lister, manifest *core.Manifest) ([]core.Op, error) {
	here := map[core.Digest]bool{}
	for _, a := range manifest.Artifacts {
		here[a.Digest] = here[a.Digest] || a.Driver == core.VolumesDriver
	}
	objects, err := snapshot.List(ctx, core.KindVolumeSnapshot, "", 0)
	if err != nil {
		return nil, err
	}
	var ops []core.Op
	for _, o := range objects {
		var s core.VolumeSnapshot
		if err := json.Unmarshal(o.Value, &s); err != nil {
			return nil, core.Errorf(core.CodeCorrupt, "snapshot of volumes %q cannot be decoded: %w", o.ID, err)
		}
		if !here[s.Key()] {
			continue
		}
		s.Node = n.Name
		value, err := json.Marshal(s)
		if err != nil {
			return nil, fmt.Errorf("restore: %w", err)
		}
		ops = append(ops, core.Op{Kind: o.Kind, ID: o.ID, Value: value, IfSeq: core.AnySeq})
	}
	return ops, nil
}

// doubtCopies returns the writes that mark the copies of volumes as empty which the running cluster does not have. A
// new machine may have only the name of a copy's node. A node that does have the data reports that again.
func (n *Node) doubtCopies(ctx context.Context, snapshot Lister) ([]core.Op, error) {
	restored, err := decodeAll[core.VolumeReplica](ctx, snapshot, core.KindVolumeReplica)
	if err != nil {
		return nil, err
	}
	current, err := decodeAll[core.VolumeReplica](ctx, n.Store, core.KindVolumeReplica)
	if err != nil {
		return nil, err
	}

	var doubted []core.VolumeReplica
	for _, replica := range restored {
		if !slices.ContainsFunc(current, func(c core.VolumeReplica) bool { return c.ID() == replica.ID() }) {
			replica.State = core.ReplicaEmpty
			doubted = append(doubted, replica)
		}
	}
	return putAll(core.KindVolumeReplica, doubted, (*core.VolumeReplica).ID)
}
