package rollout

import (
	"reflect"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// planRoutes writes the routes that have changed, each with a new generation, and removes those that no data plane has
// any more.
func (p *planner) planRoutes(roles map[int]role) {
	desired := p.desiredRoutes(roles)
	for _, name := range sortedKeys(desired) {
		old, route := p.storedRoute(name), desired[name]
		restored := old != nil && p.isRestored(old.Generation)
		if old != nil && !restored && isSameRoute(&old.Route, &route) {
			continue
		}
		if restored && !slices.ContainsFunc(route.Pools, isEarly) && p.keepsRestoredRoutes(roles) {
			continue
		}
		route.Generation = p.v.Floor + p.v.Seq
		if old != nil {
			route.Generation = max(route.Generation, old.Generation)
			p.markUnlisted(&old.Route, &route)
		}
		if predecessor := p.predecessors[name]; predecessor != nil {
			route.Generation = max(route.Generation, predecessor.Generation)
			p.markUnlisted(predecessor, &route)
			if _, stays := desired[predecessor.Name]; !stays {
				p.out.RemoveRoutes = append(p.out.RemoveRoutes, predecessor.Name)
			}
		}
		route.Generation++
		p.out.Routes = append(p.out.Routes, route)
	}
	for i := range p.v.Routes {
		route := &p.v.Routes[i]
		if route.Removed && desired[route.Name].Removed && p.routeLag(route) == "" && !p.hasDraining() &&
			p.isRemovedEverywhere(route) {
			p.out.RemoveRoutes = append(p.out.RemoveRoutes, route.Name)
		}
	}
}

// isRestored reports whether a route's generation is from before a restore.
func (p *planner) isRestored(generation uint64) bool { return p.v.Floor > 0 && generation <= p.v.Floor }

// keepsRestoredRoutes reports whether routes from before a restore must not be written yet: see View.KeepRoutesUntil.
func (p *planner) keepsRestoredRoutes(roles map[int]role) bool {
	if !p.now.Before(p.v.KeepRoutesUntil) {
		return false
	}
	healthy, count := 0, 0
	for revision, r := range roles {
		if r.serves {
			healthy, count = healthy+p.group(revision).healthy(), count+r.count
		}
	}
	if healthy >= count {
		return false
	}
	p.wait("traffic stays where it is until %d of %d instances of revision %d are healthy, or %s",
		count, count, p.service.Active, p.v.KeepRoutesUntil.Format(time.TimeOnly))
	p.wakeAt(p.v.KeepRoutesUntil)
	return true
}

// storedRoute returns a route as it is stored, or nil.
func (p *planner) storedRoute(name string) *Route {
	i, found := slices.BinarySearchFunc(p.v.Routes, name, func(r Route, n string) int {
		switch {
		case r.Name < n:
			return -1
		case r.Name > n:
			return 1
		}
		return 0
	})
	if !found {
		return nil
	}
	return &p.v.Routes[i]
}

// desiredRoutes returns the desired state of every route, without its generation: those that a revision with pools
// declares, and all other stored ones as removed.
func (p *planner) desiredRoutes(roles map[int]role) map[string]core.Route {
	desired := map[string]core.Route{}
	noneServes := !p.hasServing(roles)
	for _, shared := range p.shareRoutes(roles) {
		desired[shared.Spec.Name] = p.newRoute(&shared, p.poolsOf(&shared, roles, noneServes))
	}
	for _, route := range slices.Concat(p.pinnedLinks(), p.previewRoutes(roles)) {
		desired[route.Name] = route
	}
	p.addEmptyLinks(desired)
	p.assignPlaneIDs(desired)
	p.clearListeners(desired)
	p.addUndeclared(desired)
	p.addEarlyEndpoints(desired, noneServes)
	p.linkMember(desired)
	return desired
}

// addUndeclared adds the stored routes that no revision with pools declares: as removed, unless callers or another
// service need them.
func (p *planner) addUndeclared(desired map[string]core.Route) {
	for i := range p.v.Routes {
		route := p.v.Routes[i].Route
		if _, found := desired[route.Name]; found || p.isReplaced(route.Name) {
			continue
		}
		switch heir := p.awaitedHeir(&route); {
		case heir != "":
			p.wait("service %s takes over the address of route %s", heir, route.Name)
			p.wakeAt(p.now.Add(awaitEvery))
		case p.keepsLink(&route):
			route.Pools = nil
			if active := p.v.spec(p.service.Active); active.Project != "" && len(active.Ports) == 0 {
				route.Spec.Port = ""
			}
			route.Removed, route.Spec.Link, route.Hold = false, p.v.Link, p.holdOf(&route)
		default:
			route.Pools, route.Removed = nil, true
		}
		desired[route.Name] = route
	}
}

// stickyOf keeps clients at the new revision until the switch, if it declares that.
func (p *planner) stickyOf(route *core.Route) *core.Sticky {
	r := p.currentRollout()
	if r == nil || r.Phase >= core.RolloutSwitching || route.Spec.Protocol != core.ProtocolHTTP {
		return nil
	}
	maxAge := p.v.spec(r.To).Rollout.Sticky
	if maxAge == 0 || !slices.ContainsFunc(route.Pools, func(pool core.Pool) bool { return pool.Revision == r.To }) {
		return nil
	}
	return &core.Sticky{Revision: r.To, MaxAge: maxAge}
}

// fullWeight is the weight of a pool that serves alone.
const fullWeight = 100

// setWeights sets the weights of the pools that serve. If several have endpoints, the weight of each is the number of
// its endpoints, or what the canary step says. Pools without endpoints are dropped, except the active revision's if no
// other pool serves.
func (p *planner) setWeights(pools []core.Pool, roles map[int]role) []core.Pool {
	several := 0
	for i := range pools {
		if r := roles[pools[i].Revision]; r.serves && (len(pools[i].Endpoints) > 0) {
			several++
		}
	}
	var out []core.Pool
	for _, pool := range pools {
		switch n := len(pool.Endpoints); {
		case !roles[pool.Revision].serves:
		case several > 1:
			pool.Weight = n
		case several == 1 && n > 0, several == 0 && pool.Revision == p.service.Active:
			pool.Weight = fullWeight
		}
		if pool.Weight > 0 || !roles[pool.Revision].serves {
			out = append(out, pool)
		}
	}
	if r := p.currentRollout(); several > 1 && r != nil && r.Phase == core.RolloutCanary {
		shareRequests(out, r)
	}
	return out
}

// hasServing reports whether any revision that serves has a healthy instance that stays.
func (p *planner) hasServing(roles map[int]role) bool {
	for revision, r := range roles {
		if r.serves && len(p.servingInstances(revision)) > 0 {
			return true
		}
	}
	return false
}

// servingInstances returns the healthy instances of a revision, without those that this Plan drains.
func (p *planner) servingInstances(revision int) []int {
	g := p.group(revision)
	return slices.DeleteFunc(slices.Concat(g.of(classHealthy), g.of(classReplacing)), p.isDrainedNow)
}

// endpoints returns the endpoints of a revision's pool: its healthy instances. If noneServes, no instance of the
// service is healthy, and the pool gets all that once were: perhaps one of them serves.
func (p *planner) endpoints(revision int, noneServes bool, spec *core.RouteSpec) []core.Endpoint {
	g, members := p.group(revision), p.withoutStopping(p.servingInstances(revision), spec)
	if noneServes {
		members = slices.DeleteFunc(slices.Concat(g.of(classUnhealthy), g.of(classUnreachable), g.of(classDown)),
			p.isDrainedNow)

		// A single instance on a silent node has those classes even while it starts, because nothing may replace it.
		members = slices.DeleteFunc(members, func(i int) bool { return !p.wasHealthy(&p.v.Instances[i]) })
	}
	members = slices.DeleteFunc(members, p.isFencedOff)
	slices.Sort(members)
	var out []core.Endpoint
	for _, i := range members {
		if address := p.v.Instances[i].Status.Addresses[spec.Port]; address != "" {
			out = append(out, core.Endpoint{Instance: p.v.Instances[i].ID, Address: address})
		}
	}
	return out
}

// markUnlisted sets Left of the instances that a route no longer lists. Without it, the next Plan could not know that
// data planes may still have them, because their status does not say that they were ever healthy.
func (p *planner) markUnlisted(old, next *core.Route) {
	listed := map[string]bool{}
	for _, pool := range next.Pools {
		for _, e := range pool.Endpoints {
			listed[e.Instance] = true
		}
	}
	for _, pool := range old.Pools {
		for _, e := range pool.Endpoints {
			if e.Early {
				continue
			}
			i, found := p.findInstance(e.Instance)
			if !found || listed[e.Instance] || p.v.Instances[i].Status.Phase.Over() || p.v.isNodeRemoved(&p.v.Instances[i]) {
				continue
			}
			inst := p.instance(i)
			known := inst.Desired == core.DesiredRun && p.v.Instances[i].Status.Verified
			if latest := p.latestGeneration(); !known && inst.Left < latest && inst.Desired != core.DesiredDestroy {
				inst.Left = latest
				p.changed[i] = inst
			}
		}
	}
}

func (p *planner) findInstance(id string) (int, bool) {
	return slices.BinarySearchFunc(p.v.Instances, id, func(inst Instance, id string) int {
		switch {
		case inst.ID < id:
			return -1
		case inst.ID > id:
			return 1
		}
		return 0
	})
}

// isSameRoute compares everything but the generation.
func isSameRoute(a, b *core.Route) bool {
	x, y := *a, *b
	x.Generation, y.Generation = 0, 0
	x.Pools, y.Pools = nil, nil
	return reflect.DeepEqual(x, y) && slices.EqualFunc(a.Pools, b.Pools, func(p, q core.Pool) bool {
		return p.Revision == q.Revision && p.Weight == q.Weight && p.Preview == q.Preview &&
			slices.Equal(p.Endpoints, q.Endpoints)
	})
}

// routesLag says which desired route is not written or not in effect yet; empty if all are.
func (p *planner) routesLag() string {
	desired := p.desiredRoutes(p.assignRoles())
	for _, name := range sortedKeys(desired) {
		old, route := p.storedRoute(name), desired[name]
		if old == nil || p.isRestored(old.Generation) || !isSameRoute(&old.Route, &route) {
			return "route " + name + " is being written"
		}
		if lag := p.routeLag(old); lag != "" {
			return lag
		}
		if heir := p.awaitedHeir(&route); heir != "" && p.v.routeSpec(p.service.Active, name) == nil {
			return "service " + heir + " has not taken over route " + name + " yet"
		}
	}
	return ""
}

// routeLag says which target that may forward has not applied a stored route yet; empty if all have.
func (p *planner) routeLag(route *Route) string {
	settled, unhealthy := 0, ""
	for _, t := range p.v.targetsOf(&route.Spec) {
		if t.GivenUp {
			settled++
			continue
		}

		s := route.status(t)
		isBehind := s == nil || s.Generation < route.Generation || s.Removed != route.Removed
		if isBehind && route.isStuckAt(t) {
			return route.describeStuck(t)
		}
		if !t.Healthy {
			unhealthy = " (" + t.Node + "/" + t.Name + ": " + t.Reason + ")"
			continue
		}
		settled++
		if isBehind {
			return "route " + route.Name + " is not in effect yet at " + t.Node + "/" + t.Name + applyFailure(s)
		}
	}
	if settled == 0 && !route.Removed {
		if unhealthy == "" {
			unhealthy = "; if no node has one, " + setting.NewTarget("traffic", route.Spec.Driver, route.Spec.Target)
		}
		return "route " + route.Name + " has no healthy traffic target of driver " + route.Spec.Driver + unhealthy
	}
	return ""
}

// applyFailure says why a target could not apply a route, after a colon; empty if it reported no failure.
func applyFailure(s *core.RouteStatus) string {
	if s == nil || s.Failure == "" {
		return ""
	}
	return ": " + s.Failure
}

// isRemovedEverywhere reports whether every target has removed a route. One that is unreachable may still send to the
// service's instances, so its report counts too, as long as there are any.
func (p *planner) isRemovedEverywhere(route *Route) bool {
	if len(p.v.Instances) == 0 {
		return true
	}
	for _, t := range p.v.targetsOf(&route.Spec) {
		if s := route.status(t); s == nil || s.Generation < route.Generation || !s.Removed {
			return false
		}
	}
	return true
}

// maxHeldFailures is how often in a row instances may fail to start while requests wait for them. After that, requests
// are refused during the back-off.
const maxHeldFailures = 2

// holdOf returns the limits within which the data planes hold new requests of a route, or nil if they must not. They
// hold requests while the route has no endpoint, but an instance may start soon: after scaling to zero, or while the
// only instances are replaced.
func (p *planner) holdOf(route *core.Route) *core.Hold {
	if route.Spec.Link != nil && route.Spec.Port == "" {
		return nil // it never gets an endpoint
	}
	if !p.v.canScaleToZero() && !p.exclusive || p.service.Deleting || hasEndpoints(route) || !p.canStartSoon() {
		return nil
	}
	if hold := p.recreateHold(); hold != nil || !p.v.canScaleToZero() {
		return hold
	}
	hold := core.DefaultHold
	if declared := p.v.Scaling.Spec.Hold; declared != nil {
		hold = *declared
	}
	return &hold
}

// recreateHold returns the limits for requests while old instances end before new ones start, or nil if none do.
func (p *planner) recreateHold() *core.Hold {
	revision := p.service.Active
	if r := p.currentRollout(); r != nil && r.Recreate {
		revision = r.To
	} else if !p.v.spec(revision).Single && !p.holdsForData(revision) {
		return nil
	}
	if p.service.Active == 0 || p.service.Count == 0 {
		return nil
	}
	spec, old := p.v.spec(revision), p.v.spec(p.service.Active)
	timeout := 2*holdTimeout(spec) + max(spec.Grace, old.Grace).Std()
	drain := time.Duration(0)
	for i := range old.Routes {
		drain = max(drain, old.Routes[i].Drain.Std())
	}
	return &core.Hold{Requests: core.DefaultHold.Requests, Timeout: core.Duration(timeout + drain)}
}

// hasEndpoints reports whether a route sends requests anywhere.
func hasEndpoints(route *core.Route) bool {
	return slices.ContainsFunc(route.Pools, func(pool core.Pool) bool {
		return pool.Weight > 0 && len(pool.Endpoints) > 0
	})
}

// canStartSoon reports whether an instance for held requests may start soon: nothing keeps the service at zero,
// there is room, and the last instances did not fail again and again.
func (p *planner) canStartSoon() bool {
	if p.isKeptAtZero() {
		return false
	}
	if p.service.Count > 0 && p.service.Unplaced != nil && p.service.Unplaced.Instances >= p.service.Count {
		return false
	}
	_, delayed := p.backoffEnd(p.service.Active)
	return !delayed || p.service.Backoff == nil || p.service.Backoff.Failures <= maxHeldFailures
}

// heldSince returns since when requests wait at held routes; zero if none do.
func (v *View) heldSince() (since time.Time) {
	for i := range v.Routes {
		if v.Routes[i].Hold == nil {
			continue
		}
		for _, s := range v.Routes[i].Statuses {
			if !s.Waiting.IsZero() && v.Nodes[s.Node].State == NodeReady && (since.IsZero() || s.Waiting.Before(since)) {
				since = s.Waiting
			}
		}
	}
	return since
}

// reportHeldRequests says that requests wait for an instance.
func (p *planner) reportHeldRequests() {
	if since := p.v.heldSince(); !since.IsZero() {
		p.wait("an instance for the requests that wait since %s%s", formatClock(since), p.failureDetail(p.service.Active))
	}
}
