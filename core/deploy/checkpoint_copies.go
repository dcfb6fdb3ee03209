package deploy

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// removedOfCopies returns the services that belonged to a copy as of a record, and are deleted now. A return leaves them out: they have
// lost their secrets and volumes, and would come back without the end and the guards of their copy.
func (e *Engine) removedOfCopies(ctx context.Context, seq uint64) (map[string]bool, error) {
	stored, err := e.history.List(ctx, core.KindEnvironment, "", seq)
	if err != nil {
		return nil, fmt.Errorf("environments as of record %d: %w", seq, err)
	}
	view, removed := e.state.View(), map[string]bool{}
	for i := range stored {
		var was core.Environment
		if err := json.Unmarshal(stored[i].Value, &was); err != nil {
			return nil, core.Errorf(core.CodeCorrupt, "environment %q as of record %d: %w", stored[i].ID, seq, err)
		}
		for _, name := range was.AllServices() {
			if svc, exists := state.Services.Get(view, name); was.CopyOf != "" && (!exists || svc.Deleting) {
				removed[name] = true
			}
		}
	}
	return removed, nil
}
