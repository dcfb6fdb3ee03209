package deploy

import (
	"context"
	"encoding/json"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// Pin is Preview, and also returns the set with its artifacts pinned. inspect sees the planned state.
func (e *Engine) Pin(ctx context.Context, c Change, inspect func(*state.Tx)) (set core.Set, plan core.Plan, err error) {
	c, err = e.complete(ctx, c, true)
	if err != nil {
		return set, plan, err
	}

	// A copy, because the plan adds revisions and values of secrets that only this cluster has.
	text, err := json.Marshal(c.Set)
	if err != nil {
		return set, plan, err
	}
	if err := json.Unmarshal(text, &set); err != nil {
		return set, plan, err
	}

	a := &attempt{Change: c, engine: e, onlyPlan: true}
	err = e.state.Rehearse(func(tx *state.Tx) error {
		defer inspect(tx)
		return a.runIn(ctx, tx)
	})
	return set, a.plan, err
}

// SubmitPinned is Submit for a set from Pin of another cluster. It neither checks the set again nor asks a registry, so
// it is only for the sandbox of a rehearsal.
func (e *Engine) SubmitPinned(ctx context.Context, c Change) (core.Applied, error) {
	a := &attempt{Change: c, engine: e, r: e.state.View()}
	for i := range a.Set.Services {
		d := &a.Set.Services[i]
		d.Spec = spec.Complete(&d.Spec, e.schemas)
	}
	a.warnings = map[string][]string{}
	if err := a.run(ctx, stage{findOutsideData, sealValues}); err != nil {
		return core.Applied{}, err
	}

	a.isComplete = true
	return e.Execute(ctx, c.Meta, func(tx *state.Tx) (core.Applied, error) { return e.SubmitIn(ctx, tx, a.Change) })
}
