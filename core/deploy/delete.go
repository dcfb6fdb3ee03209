package deploy

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// Delete deletes a service with its instances and routes.
func (e *Engine) Delete(ctx context.Context, meta core.Meta, service string) (core.Applied, error) {
	return e.DeleteAll(ctx, meta, []string{service})
}

// DeleteAll deletes all of some services, or none.
func (e *Engine) DeleteAll(ctx context.Context, meta core.Meta, services []string) (core.Applied, error) {
	services = slices.Sorted(slices.Values(state.ServicesNamed(e.state.View(), services...)))
	for _, service := range services {
		if err := identity.CallerOf(ctx).CheckScope(service); err != nil {
			return core.Applied{}, err
		}
	}

	var warnings []string
	receipt, err := e.Update(ctx, meta, func(tx *state.Tx) error {
		for _, service := range services {
			if state.Services.Seq(tx, service) == 0 {
				return state.ErrNoService(service)
			}
		}
		warnings = admission.EffectsOfDelete(tx, services...)
		return e.DeleteIn(ctx, tx, services...)
	})
	return core.Applied{Receipt: receipt, Warnings: warnings}, err
}

// DeleteIn deletes services in the transaction of a command, if that is admitted. It is the only way to delete one.
// After a refusal it has written nothing.
func (e *Engine) DeleteIn(ctx context.Context, tx *state.Tx, services ...string) error {
	asked := &admission.Proposal{
		Kind: admission.KindDelete, Requester: admission.RequesterOf(ctx, core.Meta{}), Deletes: services, Ends: services,
	}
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
	admission.RevokeInherited(tx, service)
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

// markDropped records which services the client will delete after the rollouts, so that others can take their
// addresses. A service that the set declares is not dropped any more.
func markDropped(ctx context.Context, a *attempt) error {
	if a.Derived {
		return nil
	}

	for _, service := range a.Set.Drops {
		if err := identity.CallerOf(ctx).CheckScope(service); err != nil {
			return err
		}
		if err := state.CheckLevel(a.r, "dropping a service", core.LevelKeeping); err != nil {
			return err
		}
		setDropped(a.tx, service, true)
	}
	a.Prunes = slices.Concat(a.Prunes, a.Set.Drops)

	for _, service := range a.declared {
		setDropped(a.tx, service, false)
	}
	return nil
}

func setDropped(tx *state.Tx, service string, isDropped bool) {
	if svc, exists := state.Services.Get(tx, service); exists && svc.Dropped != isDropped {
		svc.Dropped = isDropped
		state.Services.Put(tx, service, svc)
	}
}
