package telemetry

import "github.com/instarhq/instar/core/state"

var (
	hostCertificateEnd = gauge("instar_host_certificate_expiry_timestamp_seconds",
		"When the certificate for the host of a route expires; 0: no certificate yet. From the leader only.", "host")
	hostCertificateFailures = gauge("instar_host_certificate_failures",
		"Consecutive failures to get a certificate for the host of a route. From the leader only.", "host")
)

// addCertificates adds the expiry and the failures of each certificate that instar obtains.
func (o output) addCertificates(view *state.View) {
	for host, c := range state.Certificates.All(view) {
		if len(state.CertificateRoutes(view, host)) == 0 {
			continue
		}
		end := 0.0
		if c.Value != 0 {
			end = float64(c.Until.Unix())
		}
		o.add(hostCertificateEnd, end, host)
		o.add(hostCertificateFailures, float64(c.Failures), host)
	}
}
