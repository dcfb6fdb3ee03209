package proxy

import (
	"strings"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/routing"
)

// validate checks a route by itself.
func validate(r sdk.Route) error {
	if err := sdk.CheckRoute(r); err != nil {
		return err
	}
	host := strings.TrimPrefix(routing.MatchOf(r).Host, "*.")
	literal := strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]")
	if !http1.ValidHost([]byte(host)) || strings.Contains(host, ":") && !literal || strings.Contains(host, "*") {
		return sdk.InvalidConfig("host", "%q is not a valid host name (example: shop.example, without a port)", r.Host)
	}
	if r.Path != "" && (!http1.ValidTarget([]byte(r.Path)) || strings.ContainsAny(r.Path, "?%")) {
		return sdk.InvalidConfig("path", "%q is not a valid path (example: /shop, without %% escapes)", r.Path)
	}
	return nil
}
