package support

import (
	"context"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// counted are the measures that come from data planes.
var counted = []core.ScaleMeasure{core.MeasureRequests, core.MeasureInFlight, core.MeasureLatency}

// CheckTraffic refuses what one traffic target cannot do for the routes that it carries.
func (s *Service) CheckTraffic(target core.Target) error {
	rollout, lacks := &s.Spec.Rollout, target.Unsupported
	for _, route := range s.Spec.Routes {
		if !route.IsCarriedBy(target.Driver, target.Name) {
			continue
		}
		for _, feature := range []struct {
			name, reason string
			isUsed       bool
		}{
			{
				"a smoke check", lacks.Split,
				slices.ContainsFunc(rollout.Smoke, func(c core.SmokeCheck) bool { return c.Route == route.Name }),
			},
			{"a canary", lacks.Split, len(rollout.Canary) > 0},
			{"max_error_rate", lacks.Counts, rollout.MaxErrorRate > 0},
			{"scaling by requests", lacks.Counts, ScalesBy(s.Scale, counted...)},
		} {
			if feature.isUsed && feature.reason != "" {
				return core.Errorf(core.CodeInvalid, "service %q has %s, which the traffic target %s %q does not support",
					s.Name, feature.name, target.Driver, target.Name).
					WithObject(core.KindRoute, route.Name).WithHint("%s", feature.reason)
			}
		}
	}
	return nil
}

// checkAnalysis refuses an analysis that would wait for counts of requests for ever.
func (s *Service) checkAnalysis(r state.Reader) error {
	needsCounts := func(a *core.AnalysisSpec) bool { return a != nil && len(a.Queries) == 0 }
	isNeeded := needsCounts(s.Spec.Rollout.Analysis) ||
		slices.ContainsFunc(s.Spec.Rollout.Canary, func(step core.CanaryStep) bool { return needsCounts(step.Analysis) })
	if !s.IsNew || !isNeeded || planning.LinkOf(r, s.Name) != nil {
		return nil
	}

	why := ""
	for _, route := range s.Spec.Routes {
		if route.Protocol != core.ProtocolHTTP {
			continue
		}
		why = WhyUncounted(r, &route)
		if why == "" {
			break
		}
	}
	if why != "" {
		return s.refuse(why, "has an analysis without a query, and no target of its routes counts requests")
	}
	return nil
}

// WhyUncounted says why no target counts the requests of a route; empty if one may.
func WhyUncounted(r state.Reader, route *core.RouteSpec) (why string) {
	for _, t := range carriersOf(r, route) {
		why = t.Unsupported.Counts
		if why == "" {
			break
		}
	}
	return why
}

// Warnings names the routes that will fail if the instances listen on a loopback interface. That is no refusal, because
// a compute driver need not tell its addresses in advance.
func (s *Service) Warnings(r state.Reader) (out []string) {
	for _, route := range s.Spec.Routes {
		for _, carrier := range carriersOf(r, &route) {
			why := s.computesLack(r, func(t *target) string {
				if t.Scope == core.ScopeCluster || t.OpenAddress != "" {
					return ""
				}
				return carrier.Unsupported.Loopback
			})
			if why != "" && s.IsNew {
				out = append(out, fmt.Sprintf("%s cannot reach instances on 127.0.0.1: %s", carrier.ID(), why))
			}
		}
	}
	return slices.Concat(out, s.directWarnings(r), s.directRouteWarnings(r))
}

func carriersOf(r state.Reader, route *core.RouteSpec) (out []target) {
	for _, t := range targetsOf(r, core.DriverTraffic) {
		if route.IsCarriedBy(t.Driver, t.Name) {
			out = append(out, t)
		}
	}
	return out
}

// RouteChecker asks the traffic drivers of any node. CodeInvalid is a refusal.
type RouteChecker interface {
	CheckRoute(ctx context.Context, node string, route core.RouteSpec) error
}

// CheckRoutes refuses a route that one of its targets refuses, if drivers is a RouteChecker. The first node that
// answers speaks for all targets of a name. It adds the warnings of the drivers to those of the service.
func CheckRoutes(
	ctx context.Context, r state.Reader, drivers any, d *core.Declared, warnings map[string][]string,
) error {
	ctx, warned := sdk.WithWarnings(ctx)
	checker, ok := drivers.(RouteChecker)
	for _, route := range d.Spec.Routes {
		if !ok || !state.HasCapability(r, core.DriverTraffic, route.Driver, string(sdk.CapRouteCheck)) {
			continue
		}

		accepted := map[string]bool{}
		for _, t := range carriersOf(r, &route) {
			if accepted[t.Name] || state.WhyUnavailable(r, t.node, core.NodeUnreachable) != "" {
				continue
			}
			route.Target = t.Name
			err := checker.CheckRoute(ctx, t.node, route)
			if core.CodeOf(err) == core.CodeInvalid {
				return core.Errorf(core.CodeInvalid, "%s refuses route %q: %w", t.ID(), route.Name, err).
					WithObject(core.KindRoute, route.Name)
			}
			accepted[t.Name] = err == nil
		}
	}

	if added := slices.Compact(warned()); len(added) > 0 {
		warnings[d.Name] = slices.Concat(warnings[d.Name], added)
	}
	return nil
}
