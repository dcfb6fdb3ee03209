package compose

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// router is an HTTP router of Traefik at one entry point.
type router struct {
	name                 string
	at                   key
	listen, redirectFrom string
	hosts, paths         []string
	port                 int
	hasTLS, hasPriority  bool
	resolver             string
	filters              filters
	problem              string // why it gets no route
}

func (r *router) refuse(format string, args ...any) {
	r.problem = cmp.Or(r.problem, fmt.Sprintf(format, args...))
}

var (
	matcherRE  = regexp.MustCompile("(Host|PathPrefix)\\(((?:\\s*[`\"][^`\"{]+[`\"]\\s*,?)+)\\)")
	argumentRE = regexp.MustCompile("[`\"]([^`\"]+)[`\"]")
	// ruleRE matches a rule in which H and P stand for the matchers: some hosts, some paths, or both.
	ruleRE = regexp.MustCompile(`^\(?(H(\|\|H)*|P(\|\|P)*|` + someHosts + `&&` + somePaths + `|` + somePaths + `&&` +
		someHosts + `)\)?$`)
)

const (
	someHosts = `(H|\(H(\|\|H)*\))`
	somePaths = `(P|\(P(\|\|P)*\))`
)

func (r *router) readRule(rule string) {
	shape := matcherRE.ReplaceAllStringFunc(rule, func(matcher string) string {
		for _, m := range argumentRE.FindAllStringSubmatch(matcher, -1) {
			if matcher[0] == 'P' {
				r.paths = append(r.paths, strings.TrimRight(m[1], "/"))
				continue
			}
			host, err := spec.CheckHost(m[1])
			if err != nil {
				r.refuse("%q is not a valid host", m[1])
			}
			r.hosts = append(r.hosts, host)
		}
		return matcher[:1]
	})
	if !ruleRE.MatchString(strings.Join(strings.Fields(shape), "")) {
		r.refuse("its rule is not a combination of Host and PathPrefix")
	}
	r.hosts, r.paths = orAny(r.hosts), orAny(r.paths)
}

// orAny returns hosts or paths without repetitions, or the empty one, which matches all.
func orAny(list []string) []string {
	if list == nil {
		return []string{""}
	}
	return sortedSet(list)
}

// labelKey returns the key of the first label of Traefik with a prefix.
func (s *service) labelKey(prefix string) key {
	for name := range inOrder(s.Labels) {
		_, isInDeploy := s.Deploy.Labels[name]
		switch {
		case !strings.HasPrefix(strings.ToLower(name), "traefik."+prefix):
		case isInDeploy:
			return s.key("deploy", "labels", name)
		default:
			return s.key("labels", name)
		}
	}
	return s.key("labels")
}

// readLabelRE matches the labels that readRouters converts, or that have no meaning without Traefik.
var readLabelRE = regexp.MustCompile(`^(enable|(docker|swarm)\.network|http\.(routers|middlewares)\..*|` +
	`http\.services\.[^.]+\.loadbalancer\.server\.(port|scheme))$`)

func (c *converter) readRouters(s *service) {
	labels := s.traefikLabels()
	isEnabled, _ := strconv.ParseBool(cmp.Or(labels["enable"], c.traefik.own["providers.docker.exposedbydefault"],
		c.traefik.own["providers.swarm.exposedbydefault"], "true"))
	if !isEnabled || len(labels) == 0 {
		return
	}
	for name := range inOrder(labels) {
		if !readLabelRE.MatchString(name) {
			c.noteBroken(s.labelKey(name), "not converted: only HTTP routers and their ports are. Write the route that it needs")
		}
	}
	routers := labels.below("http.routers")
	if len(routers) == 0 {
		c.noteBroken(s.labelKey(""), "NO ROUTE: the labels have no HTTP router with a rule. Add a route if it needs one")
	} else if len(c.traefik.listens) == 0 {
		c.noteBroken(s.labelKey(""),
			"Traefik's entry points are not in these files, so routes listen on :80 and :443 of all "+
				"addresses. If an entry point has TLS, middlewares or a private address, add that BEFORE you apply")
	}
	for _, name := range routers.sections() {
		entryPoints := splitList(strings.ToLower(routers[name+".entrypoints"]))
		if len(entryPoints) == 0 {
			entryPoints = c.traefik.entryPoints(routers.isOn(name + ".tls"))
		}
		for _, entryPoint := range entryPoints {
			if c.traefik.redirectTarget(entryPoint) == "" {
				s.routers = append(s.routers, c.readRouter(s, name, entryPoint))
			}
		}
	}
}

var harmlessOptionRE = regexp.MustCompile(`^(tls\.domains|observability\.|rulesyntax$)`)

func (c *converter) readRouter(s *service, name, entryPoint string) *router {
	labels, entry := s.traefikLabels(), c.traefik.own.below("entrypoints."+entryPoint+".http")
	own := labels.below("http.routers." + name)
	r := &router{
		name: name, at: s.labelKey("http.routers." + name + ".rule"), listen: c.traefik.listen(entryPoint),
		hasTLS: own.isOn("tls") || entry.isOn("tls"), hasPriority: own.take("priority") != "",
	}
	r.resolver = strings.ToLower(cmp.Or(own.take("tls.certresolver"), entry["tls.certresolver"]))
	r.hasTLS = r.hasTLS || len(c.traefik.listens) == 0 && r.listen == ":443"
	r.readRule(own.take("rule"))
	if r.listen == "" {
		r.refuse("the entry point %s has no known address on the node", entryPoint)
	}
	for from, listen := range inOrder(c.traefik.listens) {
		if c.traefik.redirectTarget(from) == entryPoint && r.hasTLS {
			r.redirectFrom = listen
		}
	}
	if cmp.Or(own.take("tls.options"), entry["tls.options"]) != "" ||
		r.hasTLS && c.traefik.own.isOn("tls.options.default.clientauth") {
		r.filters.isGuard = true
		r.refuse("its TLS options may require certificates of clients")
	}
	for _, middleware := range splitList(entry["middlewares"] + "," + own.take("middlewares")) {
		c.readMiddleware(r, middleware)
	}
	backends := labels.below("http.services")
	backend := strings.TrimSuffix(strings.ToLower(own.take("service")), "@docker")
	if backend == "" && len(backends.sections()) == 1 {
		backend = backends.sections()[0]
	}
	if (backend != "" || len(backends) > 0) && !backends.isOn(backend) && !r.filters.toHTTPS {
		r.refuse("its service is not defined by the labels of this container")
	}
	if backends[backend+".loadbalancer.server.scheme"] == "https" {
		r.refuse("routes do not speak HTTPS to instances")
	}
	r.port = portNumber(backends[backend+".loadbalancer.server.port"])
	for rest := range inOrder(own) {
		switch {
		case rest == "tls" || rest == "entrypoints":
		case !harmlessOptionRE.MatchString(rest):
			r.filters.isGuard = true
			r.refuse("its option %s is unknown, and may be a guard", rest)
		default:
			c.note(s.labelKey("http.routers."+name+"."+rest), "not converted: check whether the route works without it")
		}
	}
	return r
}

func (c *converter) findTraefikPorts(s *service) {
	for _, r := range s.routers {
		if r.port == 0 && len(s.ports) > 0 { // like Traefik
			r.port = slices.MinFunc(s.ports, func(a, b *port) int { return a.number - b.number }).number
		}
		if r.port == 0 {
			r.port = 80
			c.note(r.at, "no label has the port, so the route leads to 80. Correct that if the image exposes another one")
		}
		s.addPort(port{number: r.port, isHTTP: r.problem == "", isUsed: true})
		if s.isDetached() {
			r.refuse("the container has no network of its own")
		}
	}
}

// mergeRedirects turns routers that only redirect to HTTPS into redirect_from of their twins.
func (s *service) mergeRedirects() {
	s.routers = slices.DeleteFunc(slices.Clone(s.routers), func(r *router) bool {
		if !r.filters.toHTTPS || r.hasTLS || r.problem != "" {
			return false
		}
		twin := first(s.routers, func(t *router) bool {
			return t.hasTLS && slices.Equal(t.hosts, r.hosts) && slices.Equal(t.paths, r.paths)
		})
		if twin == nil {
			r.refuse("it redirects to HTTPS, but no router with TLS has the same rule")
			return false
		}
		twin.redirectFrom = r.listen
		return true
	})
}

func (c *converter) claimRouter(s *service, r *router) {
	for _, host := range r.hosts {
		for _, path := range r.paths {
			route := core.RouteSpec{Listen: r.listen, Protocol: core.ProtocolHTTP, Host: host, Path: path}
			plain := route
			plain.Listen = r.redirectFrom
			if r.hasTLS {
				route.TLS = &core.TLS{}
			}
			if r.problem == "" && (!c.claim(s, r.at, route) || r.redirectFrom != "" && !c.claim(s, r.at, plain)) {
				r.refuse("its address is taken")
			}
		}
	}
}

// writeTraefikRoutes writes no route at all if a router with a guard is not converted: another route of the service
// could get its requests.
func (c *converter) writeTraefikRoutes(s *service) {
	s.mergeRedirects()
	for _, r := range s.routers {
		overlaps := slices.ContainsFunc(s.routers, func(o *router) bool { return o != r && o.listen == r.listen })
		switch {
		case r.filters.isGuard && overlaps && (r.hasPriority || r.hosts[0] == ""):
			r.refuse("it has a guard, and another route could take precedence: the host and the longest path decide")
		case r.filters.isGuard && overlaps && r.paths[0] != "":
			c.noteBroken(r.at,
				"the guard covers %s and what is below it, but not %[1]s.php or /%[1]s. Another route may get those",
				r.paths[0])
		case r.hasPriority:
			c.note(r.at, "its priority is not converted: the route with the host and the longest path gets a request")
		}
		c.claimRouter(s, r)
	}
	lost := first(s.routers, func(r *router) bool { return r.problem != "" && r.filters.isGuard })
	for _, r := range s.routers {
		if lost != nil {
			r.refuse("it could get the requests of the router %s without its guard", lost.name)
		}
		if r.problem != "" {
			c.noteBroken(r.at, "NO ROUTE: %s. Write the route, with the guards that it needs", r.problem)
			continue
		}
		for _, path := range r.paths {
			c.writeRouter(s, r, path)
		}
	}
}

func (c *converter) writeRouter(s *service, r *router, path string) {
	b := s.block.add("route", c.routeNames.inProject(c.prefix, r.name)).text("listen", r.listen)
	if len(r.hosts) > 1 {
		b.set("hosts", texts(r.hosts))
	} else {
		b.text("host", r.hosts[0])
	}
	b.text("path", path).text("port", s.portName(r.port))
	if r.hasTLS {
		tls, acme := b.add("tls"), c.traefik.own.below("certificatesresolvers."+r.resolver+".acme")
		switch {
		case r.resolver == "" || r.hosts[0] == "":
			for _, name := range []string{"certificate", "key"} {
				tls.set(name, c.require("tls "+name, "string", "the path of a PEM file on the nodes", "/etc/tls.pem").String())
			}
		case acme["email"] != "":
			tls.text("acme", acme["email"])
		default:
			tls.set("acme", c.require("acme email", "string", "the contact for certificates", "ops@example.com").String())
		}
		if acme.isOn("dnschallenge") || acme["caserver"] != "" {
			c.note(r.at, "the DNS challenge and the CA are not converted: set them in the block acme of the nodes")
		}
		tls.text("redirect_from", r.redirectFrom)
	}
	c.writeFilters(s, r, b, path)
	allowSlowAnswers(b)
}
