package haproxy

import (
	"context"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/routing"
)

var (
	hostName   = regexp.MustCompile(`^([a-zA-Z0-9_]([a-zA-Z0-9_-]{0,62}\.?)?)*$`)
	ipv6Host   = regexp.MustCompile(`^\[[0-9a-fA-F:.]+\]$`)
	listenHost = regexp.MustCompile(`^[a-zA-Z0-9:._-]*$`)
	pathPrefix = regexp.MustCompile(`^/[!$&'()*+,;=:@A-Za-z0-9/._~-]*$`)
)

// validateRoute checks a route by itself.
func validateRoute(r sdk.Route) error {
	if err := sdk.CheckRoute(r); err != nil {
		return err
	}
	for _, need := range r.Needs() {
		if !slices.Contains(layout.Capabilities(), need) {
			return sdk.Unsupported("the driver haproxy lacks the capability %q; the traffic driver proxy has it", need)
		}
	}
	if err := checkListener(r.Listen); err != nil {
		return sdk.InvalidConfig("listen", "%q is not a valid address (example: 127.0.0.1:8080): %w", r.Listen, err)
	}
	if len(r.Host) > 255 || !hostName.MatchString(strings.TrimPrefix(r.Host, "*.")) && !ipv6Host.MatchString(r.Host) {
		return sdk.InvalidConfig("host", "%q is not a valid host name (example: shop.example, without a port)", r.Host)
	}
	if r.Path != "" && (len(r.Path) > 1024 || !pathPrefix.MatchString(r.Path)) {
		return sdk.InvalidConfig("path", "%q is not a valid path (example: /shop, without %% escapes)", r.Path)
	}
	return nil
}

// checkListener checks the address of a listener.
func checkListener(address string) error {
	if err := sdk.CheckAddress(address); err != nil {
		return err
	}
	host, _, err := net.SplitHostPort(address)
	if err == nil && !listenHost.MatchString(host) {
		err = &net.AddrError{Err: "no such host", Addr: host}
	}
	return err
}

// checkConflicts refuses a route that conflicts with another one at the same listener.
func checkConflicts(routes map[string]*layout.Route, r sdk.Route) error {
	if now := routes[r.ID]; now != nil && now.Spec.Listen == r.Listen && now.Spec.Protocol == r.Protocol &&
		now.Spec.Host == r.Host && now.Spec.Path == r.Path && (now.Spec.TLS == nil) == (r.TLS == nil) {
		return nil // these fields are unchanged, so it was checked before
	}
	for id, other := range routes {
		if id == r.ID {
			continue
		}
		if err := routing.CheckPair(&other.Spec, &r); err != nil {
			return err
		}
	}
	return nil
}

// resolveAddresses returns the IP:port of each endpoint's address, because HAProxy's runtime commands accept no host
// names.
func resolveAddresses(ctx context.Context, pools []sdk.Pool) (map[string]string, error) {
	addresses := make(map[string]string)
	for _, p := range pools {
		for _, e := range p.Endpoints {
			host, port, err := net.SplitHostPort(e.Address)
			if err != nil {
				return nil, sdk.InvalidConfig("pools", "endpoint %s: %w", e.ID, err)
			}
			if _, done := addresses[e.Address]; done {
				continue
			}
			if ip := net.ParseIP(host); ip != nil {
				addresses[e.Address] = net.JoinHostPort(ip.String(), port)
				continue
			}
			ips, err := net.DefaultResolver.LookupHost(ctx, host)
			if err != nil {
				return nil, sdk.Unavailable(0, "endpoint %s: the name in %q cannot be resolved: %w", e.ID, e.Address, err)
			}
			slices.SortStableFunc(ips, func(a, b string) int { return len(a) - len(b) }) // IPv4 first
			addresses[e.Address] = net.JoinHostPort(ips[0], port)
		}
	}
	return addresses, nil
}
