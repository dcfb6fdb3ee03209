package layout

import (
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
