package hosts

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"time"

	"github.com/instarhq/instar/core/state"
)

// RequestWindow is the time over which a report counts requests.
const RequestWindow = time.Minute

// requests counts what the traffic targets of this node have sent to each service.
func (r *Reporter) requests() map[string]Requests {
	now, out := time.Now(), map[string]Requests{}
	for service, sum := range r.cfg.History.CountRequests(now.Add(-RequestWindow), now) {
		out[service] = Requests{Total: sum.Total, Failed: sum.Failed}
	}
	return out
}

// expiries reads the certificate files of the routes that a traffic target of this node has accepted.
func (r *Reporter) expiries(view *state.View) map[string]time.Time {
	out := map[string]time.Time{}
	for _, status := range state.RouteStatuses.By(view, state.ByNode, r.cfg.Node) {
		route, _ := state.Routes.Get(view, status.Route)
		if tls := route.Spec.TLS; tls != nil && tls.Certificate != "" && status.Generation == route.Generation {
			if until, ok := expiryOf(tls.Certificate); ok {
				out[route.Name] = until
			}
		}
	}
	return out
}

// expiryOf returns when the first certificate in a PEM file expires.
func expiryOf(path string) (time.Time, bool) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 || info.Size() > 1<<20 {
		return time.Time{}, false
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return time.Time{}, false
	}
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if certificate, err := x509.ParseCertificate(block.Bytes); err == nil {
			return certificate.NotAfter, true
		}
	}
	return time.Time{}, false
}
