package spec

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/instarhq/instar/core"
)

var smokeSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
	{Name: "route"}, {Name: "method"}, {Name: "path"}, {Name: "status"}, {Name: "contains"}, {Name: "timeout"},
}}

const (
	defaultSmokeTimeout = 5 * time.Second
	defaultMethod       = "GET"
)

func (s *serviceDecoder) smoke(i int, block *hcl.Block) {
	f := s.read(block, smokeSchema, s.at("rollout", "smoke", strconv.Itoa(i))...)
	route := s.routeOf(f)
	s.spec.Rollout.Smoke = append(s.spec.Rollout.Smoke, core.SmokeCheck{
		Route:    route,
		Method:   f.text("method", defaultMethod),
		Path:     f.text("path", s.firstPath(route)),
		Status:   f.integers("status"),
		Contains: f.text("contains", ""),
		Timeout:  f.duration("timeout", defaultSmokeTimeout, false),
	})
}

// firstPath is the shortest path that the route matches.
func (s *serviceDecoder) firstPath(route string) string {
	for _, r := range s.spec.Routes {
		if r.Name == route && r.Path != "" {
			return r.Path
		}
	}
	return defaultPath
}

// routeOf reads the attribute route, which a service with one route may leave out.
func (s *serviceDecoder) routeOf(f *fields) string {
	routes, name := core.MainRoutes(s.spec.Routes), f.text("route", "")
	known := make([]string, 0, len(routes))
	for _, r := range routes {
		if r.BlockName() == name {
			return r.Name
		}
		known = append(known, r.BlockName())
	}
	if f.given("route") {
		return name
	}
	if len(routes) == 1 {
		return routes[0].Name
	}
	advice := "A smoke check needs a route, and the service has none."
	if len(known) > 1 {
		advice = fmt.Sprintf("The service has several routes: %s. Choose one with route = …", names(known))
	}
	f.require("route", advice)
	return ""
}

// takeBlocks separates the blocks of one type from a body. The blocks can have any number of labels, which schemas of
// HCL do not support.
func takeBlocks(body hcl.Body, typ string) ([]*hclsyntax.Block, hcl.Body) {
	whole, ok := body.(*hclsyntax.Body)
	if !ok {
		return nil, body
	}
	var taken []*hclsyntax.Block
	rest := *whole
	rest.Blocks = nil
	for _, block := range whole.Blocks {
		if block.Type == typ {
			taken = append(taken, block)
		} else {
			rest.Blocks = append(rest.Blocks, block)
		}
	}
	return taken, &rest
}

// takes reports whether the route matches a request for target: the path of the route must be equal, or a prefix that
// ends before a /.
func takes(r *core.RouteSpec, target string) bool {
	requested, _, _ := strings.Cut(target, "?")
	return r.Path == "" || isBelow(requested, r.Path)
}

var methods = []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"}

func (s *serviceChecker) smoke(i int, c *core.SmokeCheck) {
	at := func(name string) []string { return []string{"rollout", "smoke", strconv.Itoa(i), name} }
	var through *core.RouteSpec
	known := make([]string, 0, len(s.spec.Routes))
	for j := range s.spec.Routes {
		known = append(known, s.spec.Routes[j].Name)
		if s.spec.Routes[j].Name == c.Route {
			through = &s.spec.Routes[j]
		}
	}
	switch {
	case through == nil:
		s.fault("Unknown route", fmt.Sprintf("The service has no route %q.%s", c.Route, suggest(c.Route, known)),
			at("route")...)
	case through.Protocol != core.ProtocolHTTP:
		s.fault("Not for TCP", fmt.Sprintf("A smoke check is an HTTP request, and the route %q has protocol %q.",
			c.Route, through.Protocol), at("route")...)
	case guardAgainstSmoke(through) != "":
		s.fault("Guarded route", fmt.Sprintf("The route %q has %s, so it would refuse the smoke check. "+
			"Check through another route, for example one that listens on 127.0.0.1.",
			through.BlockName(), guardAgainstSmoke(through)), at("route")...)
	case !takes(through, c.Path):
		s.fault("Wrong path for the route",
			fmt.Sprintf("The route %q matches only requests below %s, not %q.", c.Route, through.Path, c.Path), at("path")...)
	}
	if !slices.Contains(methods, c.Method) {
		s.fault("Unknown method", fmt.Sprintf("%q is not a method of a smoke check. Use one of %s.",
			c.Method, strings.Join(methods, ", ")), at("method")...)
	}
	s.requestPath(c.Path, at("path")...)
	s.status(c.Status, at("status")...)
	if len(c.Contains) > 64<<10 {
		s.fault("Too large", "contains has at most 64 KiB.", at("contains")...)
	}
	s.duration("timeout", c.Timeout, time.Millisecond, 10*time.Minute, at("timeout")...)
}
