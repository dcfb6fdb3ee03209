package routeset

import (
	"cmp"
	"strings"

	"github.com/instarhq/instar/core"
)

func isPublicHTTP(r *core.RouteSpec) bool { return r.Protocol == core.ProtocolHTTP && r.Link == nil }

// ForPreview returns the routes of a revision at the preview host: one for each HTTP block. An empty host has none.
func ForPreview(routes []core.RouteSpec, host string) (previews []core.RouteSpec) {
	for _, route := range core.MainRoutes(routes) {
		if host != "" && isPublicHTTP(&route) {
			route.Name, route.Host = core.PreviewRouteName(route.BlockName()), host
			previews = append(previews, route)
		}
	}
	return previews
}

// Copy describes a copy of an environment.
type Copy struct {
	Name   string
	Host   string           // of all its routes; empty: the hosts follow from those of the original
	Routes []core.RouteSpec // of all services of the original
}

// RoutesFor returns the routes of one service in the copy, still with the names of the original's blocks. The copy has
// one host for each block. At each of these hosts it has all blocks that the original has there, so that no open route
// gets the requests of a guarded one.
func (c Copy) RoutesFor(routes []core.RouteSpec) (copied []core.RouteSpec) {
	isCopied := map[string]bool{}
	for _, main := range core.MainRoutes(c.Routes) {
		isCopied[main.Host] = true
	}

	for _, main := range core.MainRoutes(routes) {
		if !isPublicHTTP(&main) {
			continue // only a host can separate the copy from its original
		}

		var block []core.RouteSpec
		add := func(route core.RouteSpec, host string) {
			route.Name, route.Host = route.BlockName()+"+"+host, host
			if named(block, route.Name) == nil {
				block = append(block, route)
			}
		}
		add(main, cmp.Or(c.Host, c.hostFor(main.Host)))

		for _, route := range routes {
			if c.Host != "" || route.BlockName() != main.BlockName() || route.Listen != main.Listen {
				continue
			}

			// A redirect would lead to the original.
			if isCopied[route.Host] && (IsGuarded(&route) || !route.IsRedirect()) {
				add(route, c.hostFor(route.Host))
			}
			if wildcard := core.WildcardOf(route.Host); wildcard != "" && isCopied[wildcard] && IsGuarded(&route) {
				label, _, _ := strings.Cut(route.Host, ".")
				add(route, strings.Replace(c.hostFor(wildcard), "*", label, 1))
			}
		}

		if len(block) == 1 {
			block[0].Name = main.BlockName()
		}
		copied = append(copied, block...)
	}
	return copied
}

// hostFor returns the host of the copy for a host of the original.
func (c Copy) hostFor(host string) string {
	if parent, isWildcard := strings.CutPrefix(host, "*."); isWildcard {
		return "*." + c.Name + "." + parent // the original's wildcard does not match these hosts
	}
	return c.Name + "." + cmp.Or(host, "localhost")
}
