package restore

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/instarhq/instar/core"
)

// pauseSources returns the writes that pause the Git sources of a snapshot. Their branches would undo the restore
// within seconds.
func pauseSources(ctx context.Context, snapshot Lister) (ops []core.Op, err error) {
	sources, err := decodeAll[core.Source](ctx, snapshot, core.KindSource)
	if err != nil {
		return nil, err
	}
	for i := range sources {
		source := &sources[i]
		if source.Paused != "" {
			continue
		}
		source.Paused = core.PausedByRestore
		value, err := json.Marshal(source)
		if err != nil {
			return nil, fmt.Errorf("restore: %w", err)
		}
		ops = append(ops, core.Op{Kind: core.KindSource, ID: source.Name, Value: value, IfSeq: core.AnySeq})
	}
	return ops, nil
}
