package compose

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/instarhq/instar/core"
)

// listener is a route as far as it can conflict with others.
type listener struct {
	core.RouteSpec
	owner *service
}

// claim reserves the address of a route, or writes a note if another route has it.
func (c *converter) claim(s *service, at key, r core.RouteSpec) bool {
	r.Driver = "proxy"
	for _, l := range c.listeners {
		if l.Conflict(&r) != "" {
			c.noteBroken(at, "not converted: a route of %s has this address. Add a route with another port, host or path",
				l.owner.Name)
			return false
		}
	}
	c.listeners = append(c.listeners, listener{r, s})
	return true
}

// isRouted reports whether a published port becomes a route.
func (s *service) isRouted(p types.ServicePortConfig) bool {
	return s.canRoute(p) && !s.keepsClients(p)
}

// canRoute reports whether a published port could be a route. UDP, large ranges and mode host cannot.
func (s *service) canRoute(p types.ServicePortConfig) bool {
	neighbours := 0
	for _, other := range s.Ports {
		if other.Protocol == p.Protocol && max(other.Target, p.Target)-min(other.Target, p.Target) <= maxRange {
			neighbours++
		}
	}
	return strings.EqualFold(p.Protocol, "tcp") && p.Mode != "host" && neighbours <= maxRange
}

// span is a range of ports that are published without a route.
type span struct {
	ip, protocol          string
	outside, inner, count int
}

func spanOf(p types.ServicePortConfig) span {
	outside, _, _ := strings.Cut(p.Published, "-")
	return span{p.HostIP, strings.ToLower(p.Protocol), portNumber(outside), int(p.Target), 1}
}

func (s span) from(start int) string {
	if s.count == 1 {
		return strconv.Itoa(start)
	}
	return fmt.Sprintf("%d-%d", start, start+s.count-1)
}

func (s span) String() string {
	return strings.TrimPrefix(net.JoinHostPort(s.ip, s.from(s.outside)), ":") + ":" + s.from(s.inner) + "/" + s.protocol
}

// addSpan appends one port, which may continue the last range.
func addSpan(spans []span, next span) []span {
	if len(spans) > 0 {
		last := &spans[len(spans)-1]
		if next == (span{last.ip, last.protocol, last.outside + last.count, last.inner + last.count, 1}) {
			last.count++
			return spans
		}
	}
	return append(spans, next)
}

func (c *converter) writePublished(s *service) {
	if s.isDetached() {
		return // the engine ignores them, too
	}
	var spans []span
	routes := map[string]types.ServicePortConfig{}
	for _, p := range s.Ports {
		inner := int(p.Target)
		at := s.key("ports", strconv.Itoa(inner))
		outside, _, isRange := strings.Cut(p.Published, "-")
		if isRange {
			c.note(at, "all instances are behind the first port of the range, %s", outside)
		}
		switch {
		case portNumber(outside) == 0 || inner == 0:
			c.note(at, "it has no fixed port on the node. For clients outside of the cluster, add a route")
		case s.isRouted(p):
			name := c.writePortRoute(s, at, net.JoinHostPort(p.HostIP, outside), s.port(inner))
			if name != "" && isOpen(p) {
				routes[name] = p
			}
		default:
			spans = addSpan(spans, spanOf(p))
		}
	}
	for _, p := range spans {
		s.isSingle = true
		c.allow("allowed_publish", p.from(p.outside)+"/"+p.protocol)
		c.note(s.key("ports"), "those in publish have no route, so they are closed while the instance is replaced, "+
			"and open only on its node")
	}
	s.compute.set("publish", texts(each(spans, span.String)))
	for name, p := range inOrder(routes) {
		c.noteClientAddress(s, name, p, spans)
	}
}

// allowSlowAnswers removes the time limit of an HTTP route, which neither a published port nor Traefik has.
func allowSlowAnswers(route *block) { route.add("config").text("response_timeout", unlimited) }

// writePortRoute returns the name of the route; empty: it has none.
func (c *converter) writePortRoute(s *service, at key, listen string, p *port) string {
	r := core.RouteSpec{Listen: listen, Protocol: core.ProtocolTCP}
	if p.isHTTP {
		r.Protocol = core.ProtocolHTTP
	}
	if !c.claim(s, at, r) {
		return ""
	}

	name := c.routeName(s, p)
	b := s.block.add("route", name)
	b.text("listen", listen).text("port", s.portName(p.number))
	if host, _, _ := net.SplitHostPort(listen); p.isHTTP && net.ParseIP(host).IsLoopback() {
		c.noteBroken(at, "if a proxy of your own is in front of it, its X-Forwarded-Proto and X-Forwarded-For are replaced, "+
			`unless the node's block traffic "proxy" has trusted_proxies = [%q]`, host)
	}
	if p.isHTTP {
		allowSlowAnswers(b)
		c.note(at, "it is taken for plain HTTP: requests get X-Forwarded headers, and 502 if the program does not answer. "+
			`For another protocol, set protocol = "tcp"`)
		return name
	}
	b.text("protocol", "tcp")
	if s.isSingle && !s.hasReplicas() {
		b.text("drain", "3s") // new clients wait meanwhile
	}
	if !c.knownImage(s).isStore && p.number > 1024 {
		c.note(at, "the route passes TCP connections, which end with a release. If this is plain HTTP, remove its protocol")
	}
	return name
}
