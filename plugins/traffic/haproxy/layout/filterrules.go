package layout

import (
	"fmt"
	"strings"

	"github.com/instarhq/instar/sdk"
)

func (w *writer) writeAllow(r *Route) {
	var networks strings.Builder
	for _, network := range r.Spec.Filters.Allow {
		networks.WriteString(network.String() + "\n")
	}
	file := w.addFile(networks.String())
	if r.Spec.Protocol == sdk.ProtocolTCP {
		w.line("    tcp-request content reject unless { src -f %s }", file)
		return
	}
	w.refuse(403, "This address is not allowed.", "unless { var(txn.instar_client) -m ip -f "+file+" }")
}

func (w *writer) writeRateLimit(r *Route) {
	limit := r.Spec.Filters.RateLimit
	// The first rule that has a key counts. A listener for both families has IPv4 clients in one IPv6 network.
	w.rule("track-sc1 var(txn.instar_client) table %s if { var(txn.instar_client) -m ip ::ffff:0:0/96 }", r.gateName())
	w.rule("track-sc1 var(txn.instar_client),ipmask(32,64) table %s", r.gateName())
	w.rule("track-sc1 src table %s", r.gateName())
	w.refuse(429, "Too many requests.",
		fmt.Sprintf("hdr Retry-After %.0f if { sc1_gpc0_rate ge %d }", limit.Per.Seconds(), limit.Requests))
	w.rule("sc-inc-gpc0(1)")
}
