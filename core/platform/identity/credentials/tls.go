package credentials

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/platform/identity/ca"
)

// Server returns the configuration for connections from members: both sides send a certificate.
func (s *Store) Server(alpn ...string) *tls.Config {
	c := s.serverConfig(alpn)
	c.ClientAuth = tls.RequireAnyClientCert
	c.VerifyConnection = func(state tls.ConnectionState) error {
		_, err := s.VerifyPeer(state, x509.ExtKeyUsageClientAuth)
		return err
	}
	return c
}

// Joining returns the configuration for connections from machines that join, which have no certificate yet.
func (s *Store) Joining(alpn ...string) *tls.Config { return s.serverConfig(alpn) }

// API returns the configuration for the API's port. A client may send a certificate. Package core/server verifies it at
// each request, so that a refusal can say why.
func (s *Store) API(alpn ...string) *tls.Config {
	c := s.serverConfig(alpn)
	c.ClientAuth = tls.RequestClientCert
	return c
}

func (s *Store) serverConfig(alpn []string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: alpn,
		// A resumed session would keep the certificates of its first handshake, also when they are revoked.
		SessionTicketsDisabled: true,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			m := s.material()
			if m == nil {
				return nil, errNoCertificate()
			}
			return &m.cert, nil
		},
	}
}

// Client returns the configuration for connections to the member with the name node; empty: to any member. Its address
// is not part of the check.
func (s *Store) Client(node string, alpn ...string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: alpn,
		// Go verifies host names; VerifyConnection verifies the certificate and the node's name.
		InsecureSkipVerify: true, //nolint:gosec // see above
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			m := s.material()
			if m == nil {
				return nil, errNoCertificate()
			}
			return &m.cert, nil
		},
		VerifyConnection: func(state tls.ConnectionState) error {
			peer, err := s.VerifyPeer(state, x509.ExtKeyUsageServerAuth)
			if err != nil {
				return err
			}
			if node != "" && peer.Node != node {
				return core.Errorf(core.CodeDenied, "node %q was called, %q answers", node, peer.Node).
					WithHint("compare the members' addresses: %s", core.Command("cluster status"))
			}
			return nil
		},
	}
}

// VerifyPeer verifies the peer's certificate: signed by a CA of the bundle, for this usage, valid now, for a node of
// this cluster, and accepted by the function of SetCheck.
func (s *Store) VerifyPeer(state tls.ConnectionState, usage x509.ExtKeyUsage) (identity.Peer, error) {
	m := s.material()
	if m == nil {
		return identity.Peer{}, errNoCertificate()
	}
	if len(state.PeerCertificates) == 0 {
		return identity.Peer{}, core.Errorf(core.CodeDenied, "the peer sent no certificate")
	}
	leaf := state.PeerCertificates[0]
	if err := m.verify(leaf, s.Now(), usage); err != nil {
		return identity.Peer{}, err
	}
	peer, err := identity.PeerOf(leaf)
	if err != nil {
		return identity.Peer{}, err
	}
	s.mu.RLock()
	check := s.check
	s.mu.RUnlock()
	if check != nil {
		if err := check(peer); err != nil {
			return identity.Peer{}, err
		}
	}
	return peer, nil
}

// verify verifies the certificate of a node or a client of this cluster.
func (m *material) verify(leaf *x509.Certificate, now time.Time, usage x509.ExtKeyUsage) error {
	_, err := leaf.Verify(x509.VerifyOptions{Roots: m.pool, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage}})
	if err != nil {
		return explainInvalid(leaf, now, err)
	}
	name, err := identity.NameOf(leaf)
	if err != nil {
		return err
	}
	if name.Cluster != m.self.ClusterID {
		return core.Errorf(core.CodeDenied, "the certificate is of cluster %s, this is cluster %s",
			name.Cluster, m.self.ClusterID)
	}
	return nil
}

// explainInvalid turns an error of Go's verification into a message with the serial number and dates.
func explainInvalid(leaf *x509.Certificate, now time.Time, err error) error {
	serial := identity.Serial(leaf.SerialNumber)
	var invalid x509.CertificateInvalidError
	var unknown x509.UnknownAuthorityError
	switch {
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired && now.Before(leaf.NotBefore):
		return core.Errorf(core.CodeDenied, "certificate %s is not valid before %s: %w",
			serial, leaf.NotBefore.Format(time.RFC3339), err).
			WithHint("compare the clocks of the two machines")
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return core.Errorf(core.CodeDenied, "certificate %s expired on %s: %w",
			serial, leaf.NotAfter.Format(time.RFC3339), err)
	case errors.As(err, &unknown):
		return core.Errorf(core.CodeDenied, "certificate %s is not signed by this cluster's CA: %w", serial, err)
	}
	return core.Errorf(core.CodeDenied, "certificate %s: %w", serial, err)
}

// VerifyClient verifies the certificate of an API client, and returns the id of the Token object that has the client's
// role.
func (s *Store) VerifyClient(leaf *x509.Certificate) (token string, err error) {
	m := s.material()
	if m == nil {
		return "", errNoCertificate()
	}
	if err := m.verify(leaf, s.Now(), x509.ExtKeyUsageClientAuth); err != nil {
		return "", err
	}
	name, err := identity.NameOf(leaf)
	if err != nil {
		return "", err
	}
	if name.Kind != identity.KindClient {
		return "", core.Errorf(core.CodeDenied,
			"this is the certificate of node %q; the API accepts client certificates only", name.ID)
	}
	return name.ID, nil
}

// Pinned returns the configuration of a client that knows only the digest of the cluster's CA, such as a machine that
// joins. got, if it is not nil, receives the CA's certificate, PEM, of each successful handshake.
func Pinned(digest core.Digest, got func(caPEM string), alpn ...string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: alpn,
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection checks against the digest
		VerifyConnection: func(state tls.ConnectionState) error {
			authority, err := findPinned(state, digest, time.Now())
			if err == nil && got != nil {
				got(ca.Encode(authority))
			}
			return err
		},
	}
}

// findPinned finds the CA with the digest among the server's certificates, and verifies the server's certificate with
// it.
func findPinned(state tls.ConnectionState, digest core.Digest, now time.Time) (*x509.Certificate, error) {
	for _, authority := range state.PeerCertificates {
		if ca.DigestOf(authority) != digest || !authority.IsCA {
			continue
		}
		leaf := state.PeerCertificates[0]
		roots := x509.NewCertPool()
		roots.AddCert(authority)
		_, err := leaf.Verify(x509.VerifyOptions{
			Roots: roots, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		})
		if err != nil {
			return nil, explainInvalid(leaf, now, err)
		}
		_, err = identity.PeerOf(leaf)
		return authority, err
	}
	return nil, core.Errorf(core.CodeDenied,
		"the server is of another cluster: none of its certificates has the digest %s", digest).
		WithHint("the address is wrong, the token is of another cluster or older than the cluster's CA, or the " +
			"connection is intercepted; `instar cluster token create` makes a new one")
}
