package rollout

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// A link is a route that no revision declares: the planner adds it to the specs of all revisions while other services
// call this one. So it is switched, confirmed and drained like the others.

// addLink adds the links to the specs of the view.
func (v *View) addLink() {
	if v.Link == nil {
		return
	}
	specs := make(map[int]*core.Spec, len(v.Specs))
	for revision, s := range v.Specs {
		specs[revision] = s
		// A worker must not stay warm because it has a name. keepsLink keeps its link.
		if len(s.Ports) == 0 || slices.ContainsFunc(s.Routes, func(r core.RouteSpec) bool { return r.Link != nil }) {
			continue
		}
		linked := *s
		linked.Routes = slices.Concat(s.Routes, LinkRoutes(v.Service.Name, s, v.Link))
		specs[revision] = &linked
	}
	v.Specs = specs
}

// linkTimeout is how long an answer through a link may take. It is long, because callers have their own limits.
const linkTimeout = time.Hour

// singleDrain is the drain deadline of connections to a service that runs once, on a port without a route. New callers
// wait meanwhile, and a connection that polls, or waits for a queue, neither ends nor looks idle to the proxy.
const singleDrain = 3 * time.Second

// linkConfig is the configuration of a link for the traffic driver proxy.
type linkConfig struct {
	ResponseTimeout string `json:"response_timeout,omitempty"`
	HTTP2           bool   `json:"http2,omitempty"`
}

// LinkRoutes returns the links to the instances of a spec that callers need, the main link first. It returns none if
// the instances have no port for that. In a project they then get a link without a port, for the address of their name.
func LinkRoutes(service string, s *core.Spec, link *core.Link) []core.RouteSpec {
	port := s.LinkPort()
	if port == "" && len(s.Ports) > 0 && (link.HasPortLinks() || link.LastPort != "") { // port links need a main link
		last := slices.IndexFunc(s.Ports, func(p core.Port) bool { return p.Name == link.LastPort })
		port = s.Ports[max(last, 0)].Name
	}
	if port == "" && (s.Project == "" || !link.Named) {
		return nil
	}
	call := core.Call{Service: service, Revision: link.Revision}
	routes := []core.RouteSpec{linkRoute(call.Link(), port, s, link)}
	for _, p := range s.Ports {
		if slices.Contains(link.Ports, p.Name) {
			routes = append(routes, linkRoute(core.PortLinkName(call.Link(), p.Name), p.Name, s, link))
		}
		if link.Named && p.CalledNumber() != 0 {
			routes = append(routes, linkRoute(core.NumberLinkName(call.Link(), p.CalledNumber()), p.Name, s, link))
		}
	}
	return routes
}

// linkRoute returns a link to a port. It forwards requests if the instances serve HTTP on that port, according to their
// ports, health checks and routes. Otherwise it forwards connections.
func linkRoute(name, port string, s *core.Spec, link *core.Link) core.RouteSpec {
	route := core.RouteSpec{
		Name: name, Driver: core.LinkDriver, Target: core.LinkTarget, Port: port, Protocol: core.ProtocolTCP, Link: link,
		Prefer: s.PortNamed(port).Prefer,
	}
	config := linkConfig{ResponseTimeout: linkTimeout.String()}
	if s.SpeaksHTTP(port) {
		route.Protocol = core.ProtocolHTTP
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
	if route.Drain == 0 && s.Single && route.Protocol == core.ProtocolTCP {
		route.Drain = core.Duration(singleDrain)
	}
	if route.Drain == 0 {
		route.Drain = core.Duration(defaultDrain)
	}
	route.Config, _ = json.Marshal(config) // it always can be encoded
	return route
}

// keepsLink reports whether a stored route is a link that callers have the address of, although no revision serves yet
// or any more.
func (p *planner) keepsLink(route *core.Route) bool {
	if route.Spec.Link == nil || p.v.Link == nil || p.service.Deleting {
		return false
	}
	main := core.LinkName(p.service.Name)
	return route.Name == main ||
		slices.ContainsFunc(p.v.Link.Ports, func(port string) bool { return route.Name == core.PortLinkName(main, port) })
}

// addEmptyLinks adds the port links that have no pool yet. Callers start only when these listen, and this service may
// need its callers to become healthy.
func (p *planner) addEmptyLinks(desired map[string]core.Route) {
	if p.v.Link == nil || p.service.Deleting {
		return
	}
	for _, spec := range slices.Concat(p.v.spec(p.service.Active).Routes, p.v.spec(p.service.Revision).Routes) {
		_, found := desired[spec.Name]
		if found || spec.Link == nil || spec.Name == core.LinkName(p.service.Name) {
			continue
		}
		route := core.Route{Format: core.Format, Name: spec.Name, Service: p.service.Name, Spec: spec}
		route.Hold = p.holdOf(&route)
		desired[spec.Name] = route
	}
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
		for _, spec := range LinkRoutes(p.service.Name, p.v.spec(revision), link) {
			endpoints := p.endpoints(revision, len(p.servingInstances(revision)) == 0, &spec)
			route := core.Route{
				Format: core.Format, Name: spec.Name, Service: p.service.Name, Spec: spec,
				Pools: []core.Pool{{Revision: revision, Weight: fullWeight, Endpoints: endpoints}},
			}
			if spec.Port == "" {
				route.Pools = nil
			}
			if revision == p.service.Active { // a waiting call starts an instance of this revision only
				route.Hold = p.holdOf(&route)
			}
			links = append(links, route)
		}
	}
	return links
}
