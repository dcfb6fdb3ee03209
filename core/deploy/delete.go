package deploy

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// Delete deletes a service with its instances and routes.
func (e *Engine) Delete(ctx context.Context, meta core.Meta, service string) (core.Applied, error) {
	if err := identity.CallerOf(ctx).CheckScope(service); err != nil {
		return core.Applied{}, err
	}
	var warnings []string
	receipt, err := e.Update(ctx, meta, func(tx *state.Tx) error {
		if _, exists := state.Services.Get(tx, service); !exists {
			return ErrNoService(service)
		}
		warnings = EffectsOfDelete(tx, service)
		return e.DeleteIn(ctx, tx, service)
	})
	return core.Applied{Receipt: receipt, Warnings: warnings}, err
}

// DeleteIn deletes services in the transaction of a command, if that is admitted. It is the only way to delete one.
// After a refusal it has written nothing.
func (e *Engine) DeleteIn(ctx context.Context, tx *state.Tx, services ...string) error {
	asked := &proposal{kind: kindDelete, requester: requesterOf(ctx, core.Meta{}), deletes: services, ends: services}
	if err := e.admit(tx, asked); err != nil {
		return err
	}
	w := planning.NewWriter(e.now())
	for _, service := range services {
		leaveEnvironment(tx, service)
		if view, exists := planning.View(tx, service, tx.Seq()); exists && !view.Service.Deleting {
			w.Advance(tx, view, rollout.Delete(view, w.Now))
		}
	}
	return nil
}

// leaveEnvironment removes a deleted service from its environment. An environment without services is removed.
func leaveEnvironment(tx *state.Tx, service string) {
	revokeInherited(tx, service)
	isDeleted := func(s string) bool { return s == service }
	for name, is := range state.Environments.All(tx) {
		if !slices.Contains(is.AllServices(), service) {
			continue
		}
		is.Services, is.Own = slices.DeleteFunc(slices.Clone(is.Services),
			isDeleted), slices.DeleteFunc(slices.Clone(is.Own), isDeleted)
		if len(is.AllServices()) == 0 {
			state.Environments.Delete(tx, name)
		} else {
			state.Environments.Put(tx, name, is)
		}
	}
}
