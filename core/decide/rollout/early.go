package rollout

import (
	"cmp"
	"slices"

	"github.com/instarhq/instar/core"
)

// Services whose health checks need each other could never start if links led only to healthy instances. So while no
// instance serves, the links to a port with Early also lead to those that start. This is the exception to I1.

// addEarlyEndpoints adds the instances that start to the links through which no instance serves.
func (p *planner) addEarlyEndpoints(desired map[string]core.Route, noneServes bool) {
	for name, route := range desired {
		if route.Spec.Link == nil || route.Removed {
			continue
		}

		for _, revision := range p.earlyRevisions(route.Spec.Link, noneServes) {
			spec := cmp.Or(p.v.routeSpec(revision, name), &route.Spec)
			if endpoints := p.earlyEndpoints(revision, spec.Port); len(endpoints) > 0 {
				route.Pools, route.Hold = withEndpoints(route.Pools, revision, endpoints), nil
				desired[name] = route
				break
			}
		}
	}
}

// earlyRevisions returns the revisions to which a link may lead early, the preferred one first. That is the new one,
// because a release may be what repairs the peers. It does not bypass an approval.
func (p *planner) earlyRevisions(link *core.Link, noneServes bool) []int {
	r := p.currentRollout()
	switch {
	case link.Revision != 0 && len(p.servingInstances(link.Revision)) == 0:
		return []int{link.Revision}
	case link.Revision != 0, !noneServes:
		return nil
	case r == nil, r.Phase >= core.RolloutSwitching:
		return []int{p.service.Active}
	case r.From != 0 && !r.Recreate && p.v.spec(r.To).Rollout.Approval != nil:
		return []int{p.service.Active}
	}
	return []int{r.To, p.service.Active}
}

// earlyEndpoints returns the instances of a revision that start or wait for their switch, if a port is early.
func (p *planner) earlyEndpoints(revision int, port string) (endpoints []core.Endpoint) {
	if !slices.ContainsFunc(p.v.spec(revision).Ports, func(o core.Port) bool { return o.Name == port && o.Early }) {
		return nil
	}

	for _, i := range slices.Concat(p.group(revision).of(classStarting), p.servingInstances(revision)) {
		inst := &p.v.Instances[i]
		if address := inst.Status.Addresses[port]; address != "" && !p.isDrainedNow(i) {
			endpoints = append(endpoints, core.Endpoint{Instance: inst.ID, Address: address, Early: true})
		}
	}
	return endpoints
}

// withEndpoints returns pools in which a revision gets requests, and has some more endpoints.
func withEndpoints(pools []core.Pool, revision int, endpoints []core.Endpoint) (out []core.Pool) {
	own := core.Pool{Revision: revision}
	for _, pool := range pools {
		if pool.Revision == revision {
			own = pool
		} else if len(pool.Endpoints) > 0 {
			out = append(out, pool)
		}
	}

	all := slices.Concat(own.Endpoints, endpoints)
	slices.SortStableFunc(all, func(a, b core.Endpoint) int { return cmp.Compare(a.Instance, b.Instance) })
	own.Endpoints = slices.CompactFunc(all, func(a, b core.Endpoint) bool { return a.Instance == b.Instance })
	own.Weight = fullWeight

	out = append(out, own)
	slices.SortFunc(out, func(a, b core.Pool) int { return a.Revision - b.Revision })
	return out
}

func isEarly(pool core.Pool) bool {
	return slices.ContainsFunc(pool.Endpoints, func(e core.Endpoint) bool { return e.Early })
}
