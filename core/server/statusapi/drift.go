package statusapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/observe/problems"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// Drift has the operation that lists instances and routes which differ from their declaration.
type Drift struct {
	State    *state.State
	Problems *problems.Finder
	Now      func() time.Time
}

type driftInput struct {
	Service string `query:"service" maxLength:"63" doc:"Only of this service"`
}

// Routes returns the operations.
func (h Drift) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "show-drift", Path: "GET /v1/drift",
			Summary: "Drift by cause, oldest first: instances whose sources have changed since they were " +
				"created, and routes that were changed in a data plane",
			Roles: route.Everyone, Scope: route.EachItem,
		}, h.show),
	}
}

func (h Drift) show(ctx context.Context, in *driftInput) (core.Page[core.DriftView], error) {
	v := h.State.View()
	drifts := route.Readable(route.ReaderOf(ctx), h.drifts(v, in.Service))
	for i := range drifts {
		drifts[i].Next = h.afterDrift(v, &drifts[i])
	}
	return core.Page[core.DriftView]{Items: drifts, Seq: v.Seq()}, nil
}

// showRepaired is the time for which a repaired route is listed.
const showRepaired = 24 * time.Hour

// driftedRoutes groups the routes that were changed in data planes by service and cause; service empty: all.
func driftedRoutes(v *state.View, service string, now time.Time) []core.DriftView {
	out := []core.DriftView{}
	for _, status := range state.RouteStatuses.All(v) {
		stored, ok := state.Routes.Get(v, status.Route)
		d := status.Drift
		if !ok || d == nil || service != "" && stored.Service != service ||
			!d.Repaired.IsZero() && now.Sub(d.Repaired) > showRepaired {
			continue
		}
		i := slices.IndexFunc(out, func(o core.DriftView) bool {
			return o.Service == stored.Service && o.Message == d.Message
		})
		if i < 0 {
			i = len(out)
			out = append(out, core.DriftView{Service: stored.Service, Drift: d.Drift, Instances: []core.DriftedInstance{}})
		}
		view := &out[i]
		if d.Since.Before(view.Since) {
			view.Since = d.Since
		}
		view.Routes = append(view.Routes, core.DriftedRoute{
			Route: status.Route, Node: status.Node, Driver: status.Driver, Target: status.Target, Since: d.Since,
			Repaired: d.Repaired,
		})
	}
	for i := range out {
		slices.SortFunc(out[i].Routes, func(a, b core.DriftedRoute) int {
			return cmp.Or(cmp.Compare(a.Route, b.Route), cmp.Compare(a.Node, b.Node))
		})
	}
	return out
}

// drifts groups instances and routes with drift by service and cause; service empty: all.
func (h Drift) drifts(v *state.View, service string) []core.DriftView {
	type key struct{ service, message string }
	found := map[key]*core.DriftView{}
	add := func(of string, drift core.Drift, inst core.DriftedInstance) {
		k := key{of, drift.Message}
		d := found[k]
		if d == nil {
			d = &core.DriftView{Service: of, Drift: drift}
			found[k] = d
		}
		if drift.Since.Before(d.Since) {
			d.Since = drift.Since
		}
		inst.Since = drift.Since
		d.Instances = append(d.Instances, inst)
	}
	for id, status := range state.InstanceStatuses.All(v) {
		inst, ok := state.Instances.Get(v, id)
		if status.Drift != nil && !status.Phase.Over() && ok && (service == "" || inst.Service == service) {
			add(inst.Service, *status.Drift, core.DriftedInstance{
				ID: id, Node: inst.Node, Driver: inst.Driver, Leaves: inst.Desired != core.DesiredRun,
			})
		}
	}
	for _, f := range state.Findings.All(v) { // while a recovery waits for its approval
		if _, known := state.InstanceStatuses.Get(v, f.Instance); f.Class == core.ClassDrifted && !known &&
			(service == "" || f.Service == service) {
			add(f.Service, core.Drift{Message: f.Detail, Since: f.Found}, core.DriftedInstance{
				ID: f.Instance, Node: f.Node, Driver: f.Driver,
			})
		}
	}
	out := driftedRoutes(v, service, h.Now())
	for _, d := range found {
		slices.SortFunc(d.Instances, func(a, b core.DriftedInstance) int { return cmp.Compare(a.ID, b.ID) })
		out = append(out, *d)
	}
	slices.SortFunc(out, func(a, b core.DriftView) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Service, b.Service), cmp.Compare(a.Message, b.Message))
	})
	return out
}

// afterDrift describes what happens next to instances and routes with drift.
func (h Drift) afterDrift(v *state.View, d *core.DriftView) string {
	if len(d.Routes) > 0 {
		if slices.ContainsFunc(d.Routes, func(r core.DriftedRoute) bool { return r.Repaired.IsZero() }) {
			return "are applied again"
		}
		return "are repaired"
	}
	if state.IsFrozen(v) {
		return "wait for the approval of the recovery"
	}
	if !h.Problems.AsOf().IsZero() {
		return "wait for a leader"
	}
	svc, _ := state.Services.Get(v, d.Service)
	if r, ok := state.Rollouts.Get(v, core.RolloutID(d.Service, svc.Rollouts)); ok && !r.Phase.Done() &&
		r.Phase != core.RolloutRetiring {
		return "wait for the end of rollout " + r.ID()
	}
	if b := svc.Backoff; b != nil && b.Until.After(h.Now()) {
		return "are retried later: replacements have failed"
	}
	if !slices.ContainsFunc(d.Instances, func(i core.DriftedInstance) bool { return !i.Leaves }) {
		return "drain: their replacements serve"
	}
	return "are being replaced, and serve until their replacements do"
}
