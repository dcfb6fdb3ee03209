package acme

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk"
)

// updateChallengeRoutes writes the routes to the nodes' answers to challenges. They stay for as long as any route needs
// a certificate, not only during orders: a load balancer in front sends no requests to a port that is open for a few
// seconds only.
func (c *controller) updateChallengeRoutes(ctx context.Context, managed []core.RouteSpec) error {
	if !c.reconcileRoutes(c.State.View(), nil, managed) {
		return nil
	}
	_, err := c.State.Update(ctx, core.VerbCertificateAnswer.By(loop.Principal, ""), func(tx *state.Tx) error {
		c.reconcileRoutes(tx, tx, managed)
		return nil
	})
	return err
}

// reconcileRoutes makes the challenge routes match the desired ones, and reports whether any differed. If tx is nil, it
// changes nothing.
func (c *controller) reconcileRoutes(r state.Reader, tx *state.Tx, managed []core.RouteSpec) (changed bool) {
	desired := planChallengeRoutes(r, managed, &c.Authority)
	put := func(old *core.Route, next core.Route) {
		changed = true
		if tx != nil {
			next.Generation = max(old.Generation, state.RouteClock(tx, tx.Seq())) + 1
			state.Routes.Put(tx, next.Name, next)
		}
	}
	for name, spec := range desired {
		old, _ := state.Routes.Get(r, name)
		answer := findTLSAnswer(r, &spec)
		if old.Removed || old.Generation <= state.RouteFloor(r) || old.Challenge != answer ||
			!reflect.DeepEqual(old.Spec, spec) {
			put(&old, core.Route{Format: core.Format, Name: name, Spec: spec, Challenge: answer})
		}
	}
	for name, old := range state.Routes.All(r) {
		if _, still := desired[name]; still || !old.IsChallenge() {
			continue
		}
		if !old.Removed {
			next := old
			next.Removed = true
			put(&old, next)
		} else if _, lack := planning.Confirmations(r, &old); len(lack) == 0 {
			changed = true
			if tx != nil {
				planning.RemoveRoute(tx, name)
			}
		}
	}
	return changed
}

// challengeDrain is the drain deadline of a challenge route.
const challengeDrain = core.Duration(time.Second)

// planChallengeRoutes returns the desired challenge routes by name. Each listener has one for any host. A host with a
// plain HTTP route at the same listener needs a challenge route of its own, because a route with the exact host wins
// over one for any host.
//
// For challenges of the type tls-alpn-01, each host has a route at its own listener. Those of dns-01 need none.
func planChallengeRoutes(r state.Reader, managed []core.RouteSpec, authority *Authority) map[string]core.RouteSpec {
	listen := cmp.Or(authority.Listen, defaultListen)
	routes := map[string]core.RouteSpec{}
	add := func(m *core.RouteSpec, listener, host string) {
		name := challengeRouteName(m, listener, host)
		routes[name] = core.RouteSpec{
			Name: name, Driver: m.Driver, Target: m.Target, Listen: listener, Protocol: core.ProtocolHTTP, Host: host,
			Path: core.ChallengePath,
			Port: "http", Drain: challengeDrain,
		}
	}
	for i := range managed {
		m := &managed[i]
		kind := authority.challengeType(r, managed, m.Host)
		if kind == acme.ChallengeTypeDNS01 {
			continue
		}
		if kind == acme.ChallengeTypeTLSALPN01 {
			name := challengeRouteName(m, m.Listen, m.Host)
			routes[name] = core.RouteSpec{
				Name: name, Driver: m.Driver, Target: m.Target, Listen: m.Listen, Protocol: core.ProtocolHTTP,
				Host: m.Host, Path: core.ChallengePath,
				Port: "http", Drain: challengeDrain, TLS: &core.TLS{},
			}
			continue
		}
		plain := findPlainRoutes(r, m, findChallengeListener(m, listen))
		if len(plain) == 0 {
			add(m, findChallengeListener(m, listen), "")
		}
		for _, other := range plain {
			add(m, other.Listen, "")
			if other.Host != "" && (other.Host == m.Host || other.Host == core.WildcardOf(m.Host)) {
				add(m, other.Listen, m.Host)
			}
		}
	}
	for name, spec := range routes { // a route for all targets covers the same route for one target
		all := spec
		all.Target = ""
		for _, other := range routes {
			all.Name = other.Name
			if spec.Target != "" && reflect.DeepEqual(all, other) {
				delete(routes, name)
			}
		}
	}
	return routes
}

func challengeRouteName(m *core.RouteSpec, listener, host string) string {
	return strings.Join(slices.DeleteFunc([]string{"acme", m.Driver, m.Target, listener, host},
		func(s string) bool { return s == "" }), ".")
}

// challengeType returns the type of the challenges for a host. All traffic drivers that carry the host must support
// tls-alpn-01.
func (a *Authority) challengeType(r state.Reader, managed []core.RouteSpec, host string) string {
	dns, _ := a.findDNS(host)
	if dns != nil || strings.HasPrefix(host, "*.") {
		return acme.ChallengeTypeDNS01
	}
	if a.Challenge != acme.ChallengeTypeTLSALPN01 || slices.ContainsFunc(managed, func(m core.RouteSpec) bool {
		return m.Host == host && (m.Protocol != core.ProtocolHTTP ||
			!state.HasCapability(r, core.DriverTraffic, m.Driver, string(sdk.CapTLSChallenge)))
	}) {
		return acme.ChallengeTypeHTTP01
	}
	return acme.ChallengeTypeTLSALPN01
}

// noChallenge is the answer of a route for tls-alpn-01 while no order is in progress. The route stays, so that the
// listener is open.
const noChallenge = "none"

// findTLSAnswer returns the answer of a challenge route in the TLS handshake; empty for routes of HTTP-01 challenges.
func findTLSAnswer(r state.Reader, spec *core.RouteSpec) string {
	if spec.TLS == nil {
		return ""
	}
	known, _ := state.Certificates.Get(r, spec.Host)
	for _, answer := range known.Challenges { // there is one at a time
		return answer
	}
	return noChallenge
}

// findChallengeListener returns the address for the challenge routes of a route. It is listen; if listen has no host,
// it gets that of the route's own listener.
func findChallengeListener(route *core.RouteSpec, listen string) string {
	host, port, err := net.SplitHostPort(listen)
	if err != nil || host != "" {
		return listen
	}
	if own, _, err := net.SplitHostPort(route.Listen); err == nil {
		return net.JoinHostPort(own, port)
	}
	return listen
}

// findPlainRoutes returns the HTTP routes without TLS that share a traffic target with m and whose listener overlaps
// with an address.
func findPlainRoutes(r state.Reader, m *core.RouteSpec, address string) (found []core.RouteSpec) {
	for _, route := range state.Routes.All(r) {
		s := &route.Spec
		if route.IsChallenge() || route.Removed || s.Protocol != core.ProtocolHTTP || s.TLS != nil || s.Driver != m.Driver ||
			s.Target != "" && m.Target != "" && s.Target != m.Target || !hasOverlap(s.Listen, address) {
			continue
		}
		found = append(found, *s)
	}
	return found
}

// hasOverlap reports whether two listeners have the same port, and the same host or one of them any host.
func hasOverlap(a, b string) bool {
	hostA, portA, errA := net.SplitHostPort(a)
	hostB, portB, errB := net.SplitHostPort(b)
	return errA == nil && errB == nil && portA == portB && (hostA == hostB || isAnyAddress(hostA) || isAnyAddress(hostB))
}

// isAnyAddress reports whether a listener with this host accepts connections at every address.
func isAnyAddress(host string) bool {
	address, err := netip.ParseAddr(host)
	return host == "" || err == nil && address.IsUnspecified()
}
