package deployapi

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/targets"
)

// Traffic has the operations on the routes that lead requests to services.
type Traffic struct {
	State   *state.State
	Observe func(ctx context.Context, r core.Route) []core.RouteObservation // reads it from this node's data planes
}

type listRoutesInput struct {
	route.ListInput
	Service string `query:"service" maxLength:"63"`
}

type showRouteInput struct {
	Route string `path:"route" maxLength:"255"`
	route.AtInput
}

// Routes returns the operations.
func (h Traffic) Routes() []route.Route {
	own := route.PathStored(state.Routes, "route", func(caller route.Reader, r *core.Route) bool {
		return caller.MayRead(r.Service)
	})
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-routes", Path: "GET /v1/routes",
			Summary: "Routes with their status in the data planes",
			Roles:   route.Everyone, Scope: route.EachItem,
		}, h.list),
		route.JSON(route.Operation{
			ID: "show-route", Path: "GET /v1/routes/{route}",
			Summary: "One route",
			Roles:   route.Everyone, Scope: own, Shows: []core.Kind{core.KindRoute, core.KindRouteStatus},
		}, h.show),
	}
}

func (h Traffic) list(ctx context.Context, in *listRoutesInput) (core.Page[core.RouteView], error) {
	v := h.State.View()
	keep := func(r core.Route) bool { return in.Service == "" || r.Service == in.Service }
	view := func(r core.Route) core.RouteView { return routeView(v, r) }
	return route.Page(ctx, in.ListInput, v.Seq(), route.Map(route.Filter(state.Routes.All(v), keep), view)), nil
}

func (h Traffic) show(ctx context.Context, in *showRouteInput) (core.RouteView, error) {
	stored, err := route.Find(ctx, state.Routes, in.Route, in.At)
	if err != nil || in.At != 0 {
		return core.RouteView{Route: stored}, err
	}
	view := routeView(h.State.View(), stored)
	view.Observed = h.Observe(ctx, stored)
	return view, nil
}

func routeView(v *state.View, r core.Route) core.RouteView {
	out := core.RouteView{Route: r}
	for _, status := range state.RouteStatuses.By(v, state.ByParent, r.Name) {
		if targets.Counts(v, &status) { // clients wait for each one
			out.Statuses = append(out.Statuses, status)
		}
	}
	return out
}
