package policy

import (
	"math"

	"github.com/instarhq/instar/core"
)

// filtersOf returns the filters of a route, which are empty if it has none.
func filtersOf(r *core.RouteSpec) core.Filters {
	if r.Filters == nil {
		return core.Filters{}
	}
	return *r.Filters
}

func requestsPerMinute(r *core.RouteSpec) int {
	limit := filtersOf(r).RateLimit
	if limit == nil {
		return 0
	}
	return int(math.Ceil(float64(limit.Requests) * 60 / limit.Per.Std().Seconds()))
}

func redirectTargets(r *core.RouteSpec) (targets []string) {
	for _, redirect := range filtersOf(r).Redirects {
		targets = append(targets, redirect.To)
	}
	return targets
}

func forwardAuthURL(r *core.RouteSpec) string {
	auth := filtersOf(r).ForwardAuth
	if auth == nil {
		return ""
	}
	return auth.URL
}

func pageNames(r *core.RouteSpec) (names []string) {
	pages := filtersOf(r).Pages
	for _, page := range []struct{ name, html string }{
		{"bad_gateway", pages.BadGateway}, {"maintenance", pages.Maintenance}, {"unavailable", pages.Unavailable},
	} {
		if page.html != "" {
			names = append(names, page.name)
		}
	}
	return names
}
