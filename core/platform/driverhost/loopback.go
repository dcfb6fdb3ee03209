package driverhost

import (
	"encoding/json"
	"regexp"

	"github.com/instarhq/instar/sdk"
)

// localAddress matches a loopback address or a unix socket in the JSON of a configuration.
var localAddress = regexp.MustCompile(`["/@](127\.\d+\.\d+\.\d+|localhost|\[?::1]?)[":/]|"unix:|\.sock"`)

// whyNoLoopback says why a traffic target cannot send to the loopback interface of this node; empty if it can. See
// sdk.ReachesLoopback.
func whyNoLoopback(d *sdk.Description, health sdk.Health, config json.RawMessage) string {
	if d.Kind != sdk.KindTraffic || d.Scope != sdk.ScopeCluster {
		return ""
	}

	reaches, tells := health.Attributes[sdk.ReachesLoopback]
	if reaches == "true" || !tells && localAddress.Match(config) {
		return ""
	}
	return "it forwards from another machine; give the compute target an address that it reaches"
}
