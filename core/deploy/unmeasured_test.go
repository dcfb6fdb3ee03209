package deploy

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
)

func TestPlanWarnsOfErrorsThatHAProxyCannotSee(t *testing.T) {
	o := served(t)
	limited, compared := core.RolloutSpec{MaxErrorRate: 0.1}, &core.AnalysisSpec{Errors: 0.005}
	const grpc = `{"http2": true}`
	for name, c := range map[string]struct {
		driver, config string
		rollout        core.RolloutSpec
		warns          bool
	}{
		"max_error_rate":          {"haproxy", grpc, limited, true},
		"an analysis":             {"haproxy", grpc, core.RolloutSpec{Analysis: compared}, true},
		"an analysis of a step":   {"haproxy", grpc, core.RolloutSpec{Canary: []core.CanaryStep{{Weight: 5, Analysis: compared}}}, true},
		"errors are not compared": {"haproxy", grpc, core.RolloutSpec{Analysis: &core.AnalysisSpec{Errors: -1}}, false},
		"nothing is judged":       {"haproxy", grpc, core.RolloutSpec{}, false},
		"HTTP/1.1":                {"haproxy", `{"http2": false}`, limited, false},
		"the proxy":               {"proxy", grpc, limited, false},
	} {
		d := shop("three")
		d.Spec.Rollout = c.rollout
		d.Spec.Routes = []core.RouteSpec{{Name: "web", Driver: c.driver, Protocol: core.ProtocolHTTP, Config: []byte(c.config)}}
		plan, err := o.planService(o.state.View(), &d)
		if err != nil || strings.Contains(strings.Join(plan.Warnings, "\n"), `route "web" lacks gRPC calls`) != c.warns {
			t.Errorf("%s: the warnings are %q (%v)", name, plan.Warnings, err)
		}
	}
}
