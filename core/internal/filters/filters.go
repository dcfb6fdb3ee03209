// Package filters converts the filters of a route to those of a traffic driver. Declarations, plans and agents then
// share the rules of the sdk about what is valid, and which capabilities it needs.
package filters

import (
	"net/netip"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

// ForDriver returns the filters of a route; nil: it has none. The file of the users is left to the agent.
func ForDriver(f *core.Filters, maintenance bool) *sdk.Filters {
	if f == nil && !maintenance {
		return nil
	}
	if f == nil {
		return &sdk.Filters{Maintenance: true}
	}
	out := &sdk.Filters{
		HTTPSPort: f.HTTPSPort, Maintenance: maintenance, ForwardAuth: (*sdk.ForwardAuth)(f.ForwardAuth),
		StripPrefix: f.StripPrefix, RequestHeaders: f.RequestHeaders, ResponseHeaders: f.ResponseHeaders,
		Compress: f.Compress, Pages: sdk.Pages(f.Pages), ProxyProtocol: f.ProxyProtocol,
	}
	for _, text := range f.Allow {
		network, _ := netip.ParsePrefix(text) // sdk.Filters.Check refuses the zero value
		out.Allow = append(out.Allow, network)
	}
	for _, r := range f.Redirects {
		out.Redirects = append(out.Redirects, sdk.Redirect(r))
	}
	if f.RateLimit != nil {
		out.RateLimit = &sdk.RateLimit{Requests: f.RateLimit.Requests, Per: f.RateLimit.Per.Std()}
	}
	if f.BasicAuth != nil {
		out.BasicAuth = &sdk.BasicAuth{Realm: f.BasicAuth.Realm}
	}
	return out
}

// Needs returns the capabilities that the driver of a route must have for its host and its filters.
func Needs(route *core.RouteSpec, maintenance bool) []sdk.Capability {
	return sdk.Route{Host: route.Host, Filters: ForDriver(route.Filters, maintenance)}.Needs()
}
