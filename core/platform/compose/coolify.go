package compose

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/passwords"
)

// Coolify generates the values of variables with such names. An address in environment also asks for a route.
var (
	coolifyRE = regexp.MustCompile(
		`^SERVICE_(URL|FQDN|(LOWERCASE)?USER|PASSWORD\w*|(REAL)?BASE64|HEX|SUPABASE\w+)_`)
	coolifyAddressRE = regexp.MustCompile(`^SERVICE_(URL|FQDN)_(.+?)(?:_(\d+))?$`)
	coolifyPortRE    = regexp.MustCompile(`(?m)^# port: *(\d+)`)
)

// coolifyRoute is a route that a template asks for.
type coolifyRoute struct {
	entry, host, path string // host is marked
	port              int
}

// readCoolify gives the variables of a template the meaning that they have in Coolify.
func (c *converter) readCoolify() {
	if !slices.ContainsFunc(c.all, func(r reference) bool { return coolifyRE.MatchString(r.name) }) &&
		!coolifyPortRE.MatchString(c.disk.readSmall(c.Files[0])) {
		return
	}
	defaults := map[string]string{} // one default holds for all uses
	for _, r := range c.all {
		defaults[r.name] = max(defaults[r.name], r.value)
	}
	for i, r := range c.all {
		switch {
		case r.presence == known || r.presence == required:
			continue
		case defaults[r.name] == "" && coolifyRE.MatchString(r.name):
			r.presence = required
		case defaults[r.name] != "" || passwords.IsName(r.name):
			r.presence, r.value = known, defaults[r.name]
		}
		delete(c.numbers, c.all[i])
		c.all[i] = r
	}
	c.readCoolifyAddresses()
}

func (c *converter) readCoolifyAddresses() {
	hasPort := map[string]bool{}
	for _, s := range c.services {
		for name, value := range inOrder(s.env) {
			m := coolifyAddressRE.FindStringSubmatch(name)
			ref, _ := c.only(value)
			if m == nil || ref.name != name && value != "" && !strings.HasPrefix(value, "/") {
				continue
			}
			r := coolifyRoute{entry: name, port: portNumber(m[3]), host: c.coolifyHost(m[2])}
			if strings.HasPrefix(value, "/") {
				r.path = strings.TrimRight(c.plain(value), "/")
			}
			s.coolifyRoutes = append(s.coolifyRoutes, r)
			hasPort[r.host+r.path] = hasPort[r.host+r.path] || r.port != 0
			if ref.value == "" {
				s.env[name] = map[string]string{"URL": "http://"}[m[1]] + r.host + r.path
			}
		}
	}
	for _, s := range c.services { // an address without a port only repeats one that has it
		s.coolifyRoutes = slices.DeleteFunc(s.coolifyRoutes, func(r coolifyRoute) bool {
			return r.port == 0 && hasPort[r.host+r.path]
		})
	}
}

func (c *converter) coolifyHost(name string) string {
	ref := reference{name: "SERVICE_FQDN_" + name, presence: required}
	given := cmp.Or(c.env[ref.name], c.env["SERVICE_URL_"+name])
	if given != "" {
		ref.presence = known
		ref.value, _, _ = strings.Cut(strings.TrimPrefix(strings.TrimPrefix(given, "https://"), "http://"), "/")
		ref.value, _, _ = strings.Cut(ref.value, ":")
	}
	return c.marker(ref)
}

func (c *converter) findCoolifyPorts(s *service) {
	for i := range s.coolifyRoutes {
		r := &s.coolifyRoutes[i]
		header := coolifyPortRE.FindStringSubmatch(c.disk.readSmall(c.Files[0]))
		web := first(s.ports, func(p *port) bool { return p.isHTTP })
		switch {
		case r.port != 0:
		case web != nil:
			r.port = web.number
		case len(header) > 1 && portNumber(header[1]) != 0:
			r.port = portNumber(header[1])
		default:
			r.port = 80
		}
		s.addPort(port{number: r.port, isHTTP: true, isUsed: true})
	}
}

func (c *converter) writeCoolifyRoutes(s *service) {
	hasMiddleware := slices.ContainsFunc(slices.Collect(maps.Keys(s.Labels)), func(name string) bool {
		return strings.Contains(name, "middlewares") || strings.Contains(name, "basicauth")
	})
	for _, r := range s.coolifyRoutes {
		at := s.key("environment", r.entry)
		host := cmp.Or(c.plain(r.host), r.host)
		switch {
		case hasMiddleware || s.isDetached():
			c.noteBroken(at,
				"NO ROUTE: the service has middlewares, which may guard it, or no network of its own. Add the route")
		case c.claim(s, at, core.RouteSpec{Listen: ":80", Protocol: core.ProtocolHTTP, Host: host, Path: r.path}):
			b := s.block.add("route", c.routeNames.take(s.name)).text("listen", ":80")
			b.set("host", c.expression(s, r.host, quote)).text("path", r.path).text("port", s.portName(r.port))
			allowSlowAnswers(b)
			c.note(at, "the route leads to port %d, and has no TLS. For HTTPS, listen on :443 and add a tls block", r.port)
		}
	}
}
