package deploy

import (
	"context"

	"github.com/instarhq/instar/core/deploy/admission"
	"github.com/instarhq/instar/core/deploy/copies"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// RemoveEnvironment removes an environment. Its services stay, and switch on their own from then on; with services they
// are deleted, too.
func (e *Engine) RemoveEnvironment(
	ctx context.Context, meta core.Meta, name string, services bool,
) (core.Applied, error) {
	applied, err := e.Execute(ctx, meta, func(tx *state.Tx) (core.Applied, error) {
		is, exists := state.Environments.Get(tx, name)
		if !exists {
			return core.Applied{}, state.ErrNoEnvironment(name)
		}
		if err := checkRemovable(ctx, tx, &is, services); err != nil {
			return core.Applied{}, err
		}
		if services {
			warnings := admission.EffectsOfDelete(tx, is.AllServices()...)
			return core.Applied{Warnings: warnings}, e.DeleteEnvironmentIn(ctx, tx, &is)
		}
		state.Environments.Delete(tx, name)
		return e.unpin(ctx, tx, meta, is.Services)
	})
	return core.Applied{Receipt: applied.Receipt, Rollouts: applied.Rollouts, Warnings: applied.Warnings}, err
}

// DeleteEnvironmentIn deletes an environment with its services in a transaction, like DeleteIn.
func (e *Engine) DeleteEnvironmentIn(ctx context.Context, tx *state.Tx, is *core.Environment) error {
	if err := e.DeleteIn(ctx, tx, is.AllServices()...); err != nil {
		return err
	}
	state.Environments.Delete(tx, is.Name)
	if is.CopyOf != "" {
		copies.CleanUp(tx, is, e.now().UTC().Round(0))
	}
	return nil
}

// checkRemovable refuses to remove an environment, alone or with its services.
func checkRemovable(ctx context.Context, r state.Reader, is *core.Environment, services bool) error {
	name := is.Name
	all := map[string]bool{}
	for _, service := range is.AllServices() {
		all[service] = true
		if err := admission.MayDetach(r, identity.CallerOf(ctx), service); err != nil && !services {
			return err
		}
	}
	if err := mayChangeEnvironment(ctx, r, is, all); err != nil {
		return err
	}
	for _, service := range is.Services {
		if id := state.CurrentRollout(r, service); id != "" && !services {
			return core.Errorf(core.CodeConflict, "environment %q cannot be removed now: rollout %s is in progress", name, id).
				WithObject(core.KindEnvironment, name).WithHint("wait until it has ended: %s", core.Command("rollout watch", id))
		}
	}
	return nil
}

// unpin gives new revisions to those services that call fixed revisions of others, because they were in an environment.
func (e *Engine) unpin(ctx context.Context, tx *state.Tx, meta core.Meta, services []string) (core.Applied, error) {
	var set core.Set
	for _, name := range services {
		svc, exists := state.Services.Get(tx, name)
		rev, has := state.Revisions.Get(tx, core.RevisionID(name, svc.Revision))
		if exists && has && !svc.Deleting {
			set.Services = append(set.Services, core.Declared{Name: name, Count: svc.Count, KeepCount: true, Spec: rev.Spec})
		}
	}
	return e.SubmitIn(ctx, tx, Change{
		Meta: meta, Set: set, Reason: "its environment was removed", Derived: true,
		inScope: true, // by checkRemovable: the state no longer says of which services these were copies
	})
}
