package support

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
)

// WarnOfUnseenErrors warns of routes whose failed gRPC calls may escape a rollout that is judged by its errors. HAProxy
// cannot read trailers.
func WarnOfUnseenErrors(s *core.Spec) (warnings []string) {
	if !isJudgedByErrors(&s.Rollout) {
		return nil
	}
	for i := range s.Routes {
		var config struct {
			HTTP2 bool `json:"http2"`
		}
		route := &s.Routes[i]
		isHTTPOfHAProxy := route.Driver == "haproxy" && route.Protocol != core.ProtocolTCP
		if !isHTTPOfHAProxy || json.Unmarshal(route.Config, &config) != nil || !config.HTTP2 {
			continue
		}
		warnings = append(warnings,
			fmt.Sprintf("the error rate of route %q lacks gRPC calls that fail after the headers of their response, "+
				"because the traffic driver haproxy cannot read trailers; add a query to the analysis, or use the driver proxy",
				route.Name))
	}
	return warnings
}

// isJudgedByErrors reports whether failed requests can end a rollout.
func isJudgedByErrors(r *core.RolloutSpec) bool {
	compares := func(a *core.AnalysisSpec) bool { return a != nil && a.Errors >= 0 }
	return r.MaxErrorRate > 0 || compares(r.Analysis) ||
		slices.ContainsFunc(r.Canary, func(step core.CanaryStep) bool { return compares(step.Analysis) })
}
