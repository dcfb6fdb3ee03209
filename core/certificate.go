package core

import (
	"slices"
	"time"
)

// KindCertificate is the kind of HostCertificate. The id is the host. It exists since LevelDelivery.
const KindCertificate Kind = "certificate"

// HostCertificate is the certificate for a host, which a certificate authority issues by ACME for all routes of the
// host. The certificate and its private key are encrypted in a SecretValue.
type HostCertificate struct {
	Format    int    `json:"format"`
	Host      string `json:"host"`
	Authority string `json:"authority,omitempty"` // the directory URL of the certificate authority that issued it
	// Value is the number of the SecretValue with the chain and its private key, in PEM; 0: no certificate has been
	// issued yet.
	Value  int       `json:"value"`
	Issuer string    `json:"issuer,omitempty"`
	Serial string    `json:"serial,omitempty"` // hexadecimal
	From   time.Time `json:"from,omitzero"`
	Until  time.Time `json:"until,omitzero"`
	// Renew is when the next certificate is ordered.
	Renew time.Time `json:"renew,omitzero"`
	// Challenges has the answers to challenges by token, which traffic nodes serve during an order. They are not secret.
	Challenges map[string]string `json:"challenges,omitempty"`
	// Failure is why the latest order has failed; empty: it has not. Failures counts the failed orders in a row, and
	// Again is the time of the next attempt.
	Failure  string    `json:"failure,omitempty"`
	Failures int       `json:"failures,omitempty"`
	FailedAt time.Time `json:"failed_at,omitzero"`
	Again    time.Time `json:"again,omitzero"`
}

// CertificateSecret is the value of SecretValue.Secret for the certificate of a host. The colon makes it different from
// all names of secrets.
func CertificateSecret(host string) string { return "acme:" + host }

// Valid reports whether there is a certificate that has not expired at a time.
func (c *HostCertificate) Valid(at time.Time) bool { return c.Value != 0 && at.Before(c.Until) }

// HostCertificateView is a certificate with the routes that use it.
type HostCertificateView struct {
	Certificate HostCertificate `json:"certificate"`
	Routes      []string        `json:"routes,omitempty"` // sorted
}

// ChallengePath is the path of HTTP-01 challenges, by which a certificate authority checks who controls a host.
const ChallengePath = "/.well-known/acme-challenge"

// IsChallenge reports whether the route is for challenges, which the nodes answer themselves. Such a route has no
// service.
func (r *Route) IsChallenge() bool { return r.Service == "" }

// IsTLSChallenge reports whether the certificate of the route is the answer to a challenge of the type tls-alpn-01.
func (r *Route) IsTLSChallenge() bool { return r.IsChallenge() && r.Spec.TLS != nil }

// IsManaged reports whether instar obtains the certificate by ACME.
func (t *TLS) IsManaged() bool { return t != nil && t.ACME != "" }

// Carries reports whether any traffic target of the node carries a route.
func (n *Node) Carries(r *RouteSpec) bool {
	return slices.ContainsFunc(n.Targets, func(t Target) bool {
		return t.Kind == DriverTraffic && r.IsCarriedBy(t.Driver, t.Name)
	})
}
