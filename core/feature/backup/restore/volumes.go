package restore

import (
	"context"
	"encoding/json"
	"fmt"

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
