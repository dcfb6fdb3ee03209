package rollout

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// A link is a route that no revision declares: the planner adds it to the specs of all revisions while other services
// call this one. So it is switched, confirmed and drained like the others.

// addLink adds the link to the specs of the view.
func (v *View) addLink() {
	if v.Link == nil {
		return
	}
	specs := make(map[int]*core.Spec, len(v.Specs))
	for revision, s := range v.Specs {
		specs[revision] = s
		if slices.ContainsFunc(s.Routes, func(r core.RouteSpec) bool { return r.Link != nil }) {
			continue
		}
		if route, ok := LinkRoute(v.Service.Name, s, v.Link); ok {
			linked := *s
			linked.Routes = append(slices.Clone(s.Routes), route)
			specs[revision] = &linked
		}
	}
	v.Specs = specs
}

// linkTimeout is how long an answer through a link may take. It is long, because callers have their own limits.
const linkTimeout = time.Hour

// linkConfig is the configuration of a link for the traffic driver proxy.
type linkConfig struct {
	ResponseTimeout string `json:"response_timeout,omitempty"`
	HTTP2           bool   `json:"http2,omitempty"`
}

// LinkRoute returns the link to the instances of a spec; false if they have no port for it. The link forwards requests
// if the instances serve HTTP on that port, according to their health checks and routes. Otherwise it forwards
// connections.
func LinkRoute(service string, s *core.Spec, link *core.Link) (core.RouteSpec, bool) {
	port := s.LinkPort()
	route := core.RouteSpec{
		Name: core.LinkName(service), Driver: core.LinkDriver, Target: core.LinkTarget, Port: port,
		Protocol: core.ProtocolTCP, Link: link,
	}
	config := linkConfig{ResponseTimeout: linkTimeout.String()}
	for _, c := range s.Health {
		if c.Port == port && c.Type == core.CheckHTTP {
			route.Protocol = core.ProtocolHTTP
		}
	}
	for i := range s.Routes {
		r := &s.Routes[i]
		if r.Port != port || r.Link != nil {
			continue
		}
		route.Drain = max(route.Drain, r.Drain)
		var declared linkConfig
		if r.Protocol == core.ProtocolHTTP {
			route.Protocol = core.ProtocolHTTP
			if r.Driver == core.LinkDriver && json.Unmarshal(r.Config, &declared) == nil {
				config.HTTP2 = config.HTTP2 || declared.HTTP2
			}
		}
	}
	if route.Drain == 0 {
		route.Drain = core.Duration(defaultDrain)
	}
	route.Config, _ = json.Marshal(config) // it always can be encoded
	return route, port != ""
}

// keepsLink reports whether a stored route is a link that callers have the address of, although no revision serves yet
// or any more.
func (p *planner) keepsLink(route *core.Route) bool {
	return route.Spec.Link != nil && route.Spec.Link.Revision == 0 && p.v.Link != nil && !p.service.Deleting
}

// addPinnedRoles keeps the revisions that instances of other services call. A revision outlives its callers.
func (p *planner) addPinnedRoles(roles map[int]role) {
	for revision := range p.v.Pins {
		if _, has := roles[revision]; !has && p.group(revision).running > 0 {
			roles[revision] = role{frozen: true, pooled: true}
			p.wakeAt(p.now.Add(awaitEvery))
		}
	}
}

// pinnedLinks returns the links that lead to one revision each, whichever has the traffic.
func (p *planner) pinnedLinks() (links []core.Route) {
	if p.service.Deleting {
		return nil
	}
	for revision, link := range p.v.Pins {
		spec, ok := LinkRoute(p.service.Name, p.v.spec(revision), link)
		if !ok {
			continue
		}
		call := core.Call{Service: p.service.Name, Revision: revision}
		spec.Name = call.Link()
		endpoints := p.endpoints(revision, len(p.servingInstances(revision)) == 0, &spec)
		route := core.Route{
			Format: core.Format, Name: spec.Name, Service: p.service.Name, Spec: spec,
			Pools: []core.Pool{{Revision: revision, Weight: fullWeight, Endpoints: endpoints}},
		}
		if revision == p.service.Active { // a waiting call starts an instance of this revision only
			route.Hold = p.holdOf(&route)
		}
		links = append(links, route)
	}
	return links
}
