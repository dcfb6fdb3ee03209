package spec

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/core"
)

const (
	maxHosts    = 100
	plainSuffix = "+plain"
)

// expandRoute returns the routes that a block declares: one for each host, and as many again for redirect_from.
func (s *serviceDecoder) expandRoute(f *fields, block core.RouteSpec, redirectFrom string) (routes []core.RouteSpec) {
	hosts := f.hosts(block.Host)
	isList := len(hosts) > 0
	if !isList {
		hosts = []string{normalHost(block.Host)}
	}
	shared, redirects := s.filters(f), s.redirects(f, hosts)
	for _, host := range hosts {
		route, own := block, shared
		own.Redirects = redirects[host]
		route.Host, route.Filters = host, normalFilters(&own)
		if isList {
			route.Name += "+" + host
		}
		routes = append(routes, route)
		if redirectFrom != "" {
			routes = append(routes, plainRoute(route, redirectFrom))
		}
	}
	return routes
}

// hosts reads the attribute hosts, without repetitions. single is the attribute host.
func (f *fields) hosts(single string) (hosts []string) {
	declared := f.someTexts("hosts", "Leave it out for a route that matches any host.")
	switch {
	case len(declared) > 0 && single != "":
		f.addError("Host and hosts", "A route has either host or hosts.", f.place("hosts"))
	case len(declared) > maxHosts:
		f.addError("Too many hosts", fmt.Sprintf("A route has at most %d hosts. Use a wildcard.", maxHosts), f.place("hosts"))
		return nil
	case slices.Contains(declared, "") || slices.Contains(declared, "."):
		f.addError("Invalid host", "A host of the list is empty.", f.place("hosts"))
	case len(declared) > 0:
		f.places.put(f.place("hosts"), below(f.path, "host")...)
	}
	for _, host := range declared {
		if !slices.Contains(hosts, normalHost(host)) {
			hosts = append(hosts, normalHost(host))
		}
	}
	return hosts
}

// plainRoute returns the route without TLS that redirects to a route with TLS.
func plainRoute(secure core.RouteSpec, listen string) core.RouteSpec {
	text, _ := listenPort(secure.Listen)
	port, _ := strconv.Atoi(text) // the check of the route reports an invalid address
	plain := secure
	plain.Name, plain.Listen, plain.TLS = secure.Name+plainSuffix, listen, nil
	plain.Filters = &core.Filters{HTTPSPort: port}
	return plain
}

// declaredName returns the name of a route without what expandRoute adds.
func declaredName(r *core.RouteSpec) string {
	suffix := strings.TrimPrefix(r.Name, r.BlockName())
	if suffix == plainSuffix || r.Host != "" && strings.TrimSuffix(suffix, plainSuffix) == "+"+r.Host {
		return r.BlockName()
	}
	return r.Name
}

// listenPath returns the path of the attribute with the listen address, within the block of a route.
func listenPath(r *core.RouteSpec) []string {
	if r.Filters != nil && r.Filters.HTTPSPort != 0 {
		return pathOf("tls", "redirect_from")
	}
	return pathOf("listen")
}
