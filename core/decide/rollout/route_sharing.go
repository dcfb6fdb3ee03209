package rollout

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/routeset"
)

// leadingRevision returns the revision whose routes and settings count. That is the active one, unless it has no
// instance yet in a rolling rollback.
func (p *planner) leadingRevision(roles map[int]role) int {
	if len(p.servingInstances(p.service.Active)) == 0 {
		for _, revision := range sortedKeys(roles) {
			if r := roles[revision]; r.serves && !r.preview && len(p.servingInstances(revision)) > 0 {
				return revision
			}
		}
	}
	return p.service.Active
}

// reachableRevisions returns the revisions that requests can reach, the leading one first. Only that one and the one
// with a preview bring routes.
func (p *planner) reachableRevisions(roles map[int]role) []routeset.Revision {
	lead := p.leadingRevision(roles)
	revisions := []routeset.Revision{{Number: lead}}
	for _, number := range sortedKeys(roles) {
		r, revision := roles[number], routeset.Revision{Number: number, Routes: p.v.spec(number).Routes}
		if number == lead || r.preview {
			isWithheld := func(spec core.RouteSpec) bool { return p.isWithheld(&spec, lead) || r.drains && p.freesPort(&spec) }
			revision.Wanted = slices.DeleteFunc(slices.Clone(revision.Routes), isWithheld)
		}

		switch {
		case !r.pooled:
		case number == lead:
			revisions[0] = revision
		case r.preview || r.serves:
			revisions = append(revisions, revision)
		}
	}
	return revisions
}

// shareRoutes returns the declared routes for the data planes, with the revisions that answer at each.
func (p *planner) shareRoutes(roles map[int]role) []routeset.Shared {
	revisions, r := p.reachableRevisions(roles), p.currentRollout()
	if r == nil || r.Phase == core.RolloutVerifying && len(p.v.spec(r.To).Rollout.Smoke) > 0 {
		return routeset.Merge(revisions, nil) // smoke checks need the new routes
	}

	// A data plane can hold requests only at a route that it has, so a new route would refuse its first ones.
	if r.Recreate {
		for i := 1; i < len(revisions); i++ {
			revisions[i].Wanted = slices.DeleteFunc(revisions[i].Wanted, func(added core.RouteSpec) bool {
				isShadowed := func(held core.RouteSpec) bool { return routeset.Shadows(&added, &held) }
				return slices.ContainsFunc(revisions[0].Wanted, isShadowed)
			})
		}
	}

	if p.v.Handover == nil {
		return routeset.Merge(revisions, nil)
	}
	return routeset.Merge(revisions, p.v.Handover.Neighbours)
}

// poolsOf returns the pools of a route, with their weights.
func (p *planner) poolsOf(shared *routeset.Shared, roles map[int]role, noneServes bool) (pools []core.Pool) {
	for _, revision := range sortedKeys(roles) {
		r, declared := roles[revision], shared.Declared[revision]
		if isWarm := r.pooled && !r.serves && !r.preview; isWarm {
			declared = p.v.routeSpec(revision, shared.Spec.Name)
		}
		if declared != nil {
			pools = append(pools, core.Pool{
				Revision: revision, Preview: r.preview, Endpoints: p.endpoints(revision, r.serves && noneServes, declared),
			})
		}
	}
	return p.setWeights(pools, roles)
}

// newRoute returns the desired state of a route with some pools.
func (p *planner) newRoute(shared *routeset.Shared, pools []core.Pool) core.Route {
	route := core.Route{
		Format: core.Format, Name: shared.Spec.Name, Service: p.service.Name, Spec: shared.Spec, Pools: pools,
		Maintenance: p.service.Maintenance && shared.Spec.ShowsMaintenance(),
	}
	for _, revision := range sortedKeys(shared.Declared) {
		users := p.v.spec(revision).UsersPin(shared.Declared[revision])
		if users != nil && (route.Users == nil || revision == p.service.Active) {
			route.Users = users
		}
	}
	route.Hold, route.Sticky = p.holdOf(&route), p.stickyOf(&route)
	return route
}

// previewRoutes returns the routes at the preview host of the environment. They lead to the new revision while that is
// verified, and at other times to the one that has the traffic.
func (p *planner) previewRoutes(roles map[int]role) (previews []core.Route) {
	if p.v.PreviewHost == "" {
		return nil
	}

	noneServes := !p.hasServing(roles)
	for _, shared := range routeset.Merge(p.previewedRevisions(roles), nil) {
		var shown []core.Pool
		for _, revision := range sortedKeys(shared.Declared) {
			if r := roles[revision]; r.preview || len(shown) == 0 {
				endpoints := p.endpoints(revision, r.serves && noneServes, shared.Declared[revision])
				shown = []core.Pool{{Revision: revision, Weight: fullWeight, Endpoints: endpoints}}
			}
		}
		previews = append(previews, p.newRoute(&shared, shown))
	}
	return previews
}

// previewedRevisions returns the old and the new revision with their routes at the preview host. The new one leads,
// unless one of its routes must wait for the switch.
func (p *planner) previewedRevisions(roles map[int]role) []routeset.Revision {
	revisions := p.reachableRevisions(roles)
	old := p.atPreviewHost(revisions[0].Number, revisions[0].Wanted)
	i := slices.IndexFunc(revisions, func(r routeset.Revision) bool {
		return roles[r.Number].preview && len(p.servingInstances(r.Number)) > 0
	})
	if i <= 0 {
		return []routeset.Revision{old}
	}

	next := p.atPreviewHost(revisions[i].Number, revisions[i].Routes)
	isHeld := func(r core.RouteSpec) bool { return p.holderOf(&r) != nil }
	if slices.ContainsFunc(revisions[i].Routes, isHeld) ||
		len(withoutConflicts(next.Routes, revisions[0].Routes)) < len(next.Routes) {
		next.Wanted = withoutConflicts(routeset.ForPreview(revisions[i].Wanted, p.v.PreviewHost), old.Wanted)
		return []routeset.Revision{old, next}
	}

	old.Wanted = withoutConflicts(old.Wanted, next.Wanted)
	return []routeset.Revision{next, old}
}

func (p *planner) atPreviewHost(revision int, routes []core.RouteSpec) routeset.Revision {
	previews := routeset.ForPreview(routes, p.v.PreviewHost)
	return routeset.Revision{Number: revision, Routes: previews, Wanted: previews}
}

// withoutConflicts returns the routes that can exist beside some others.
func withoutConflicts(routes, others []core.RouteSpec) []core.RouteSpec {
	return slices.DeleteFunc(slices.Clone(routes), func(route core.RouteSpec) bool {
		return slices.ContainsFunc(others, func(other core.RouteSpec) bool { return other.Conflict(&route) != "" })
	})
}

// RoutesBeforeSwitch returns the routes that a rollout will have before its switch, apart from what other services do.
// In the result, from is revision 1 and to is revision 2.
func RoutesBeforeSwitch(from, to *core.Spec) []routeset.Shared {
	return routeset.Merge([]routeset.Revision{
		{Number: 1, Routes: from.Routes, Wanted: from.Routes},
		{Number: 2, Routes: to.Routes, Wanted: withoutConflicts(to.Routes, from.Routes)},
	}, nil)
}

// freesPort reports whether a route of From closes with the instances of From, before those of To start. A service of
// a project may publish that port itself from now on.
func (p *planner) freesPort(route *core.RouteSpec) bool {
	to := p.v.spec(p.currentRollout().To)
	isKept := func(next core.RouteSpec) bool { return next.Listen == route.Listen || next.Name == route.Name }
	return to.Project != "" && route.Link == nil && !slices.ContainsFunc(to.Routes, isKept)
}
