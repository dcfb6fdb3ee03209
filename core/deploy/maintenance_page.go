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

// SetMaintenance makes the HTTP routes of a service answer with their maintenance page, or ends that. The service gets
// no new revision.
func (e *Engine) SetMaintenance(ctx context.Context, meta core.Meta, service string, on bool) (core.Applied, error) {
	caller := identity.CallerOf(ctx)
	err := caller.CheckScope(service)
	if err != nil {
		return core.Applied{}, err
	}
	return e.Execute(ctx, meta, func(tx *state.Tx) (applied core.Applied, err error) {
		view, exists := planning.View(tx, service, tx.Seq())
		switch {
		case !exists:
			return applied, state.ErrNoService(service)
		case view.Service.Maintenance == on:
			return applied, nil
		case on:
			err = checkMaintenancePage(tx, &view.Service)
		}
		if err != nil {
			return applied, err
		}
		change := rollout.Change{Service: view.Service}
		change.Service.Maintenance = on
		planning.NewWriter(e.now()).Advance(tx, view, change)
		return applied, nil
	})
}

// checkMaintenancePage refuses a service whose routes cannot show the page.
func checkMaintenancePage(r state.Reader, svc *core.Service) error {
	err := state.CheckLevel(r, "the maintenance page", core.LevelResilience)
	if err != nil {
		return err
	}
	var routes []core.RouteSpec
	for _, number := range admission.RevisionsInUse(r, svc, false) {
		revision, _ := state.Revisions.Get(r, core.RevisionID(svc.Name, number))
		routes = append(routes, revision.Spec.Routes...)
	}
	if !slices.ContainsFunc(routes, func(route core.RouteSpec) bool { return route.ShowsMaintenance() }) {
		return core.Errorf(core.CodeInvalid, "service %q has no http route that could show a maintenance page", svc.Name).
			WithObject(core.KindService, svc.Name).WithHint("to stop it: instar service scale %s 0", svc.Name)
	}
	return admission.CheckRouteNeeds(r, routes, true)
}
