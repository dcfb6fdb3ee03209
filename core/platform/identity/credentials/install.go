package credentials

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"strings"

	"github.com/instarhq/instar/core/platform/identity/keyfile"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// Request makes a new key and a certificate request, PEM. addresses are the host names and IP addresses at which
// clients of the API reach this node; its name and the loopback addresses are added.
func (s *Store) Request(node string, addresses []string) ([]byte, error) {
	s.files.Lock()
	defer s.files.Unlock()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make the node's key: %w", err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode the node's key: %w", err)
	}
	template := &x509.CertificateRequest{Subject: pkix.Name{CommonName: node}}
	template.DNSNames, template.IPAddresses = splitHosts(append([]string{node, "localhost", "127.0.0.1", "::1"},
		addresses...))
	req, err := x509.CreateCertificateRequest(rand.Reader, template, key)
	if err != nil {
		return nil, fmt.Errorf("make the certificate request: %w", err)
	}
	// The key is written before the request is sent: without it the signed certificate would be useless.
	if err := keyfile.Write(s.file(nextFile), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}),
		keyfile.Secret); err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: req}), nil
}

// splitHosts splits addresses into host names and IP addresses, without ports and duplicates. Unspecified IP addresses
// and empty strings are left out.
func splitHosts(addresses []string) (names []string, ips []net.IP) {
	seen := map[string]bool{}
	for _, a := range addresses {
		if host, _, err := net.SplitHostPort(a); err == nil {
			a = host
		}
		a = strings.ToLower(strings.Trim(a, "[]"))
		if a == "" || seen[a] {
			continue
		}
		seen[a] = true
		switch ip := net.ParseIP(a); {
		case ip == nil:
			names = append(names, a)
		case !ip.IsUnspecified():
			ips = append(ips, ip)
		}
	}
	return names, ips
}

// Install installs the certificate that was signed for the last Request, and the CA certificates. Connections use it
// from the next handshake on.
func (s *Store) Install(certPEM string, bundle []string) error {
	s.files.Lock()
	defer s.files.Unlock()
	key, err := keyfile.ReadSecret(s.file(nextFile))
	if err != nil {
		return fmt.Errorf("install a certificate: no open request: %w", err)
	}
	authorities := strings.Join(bundle, "")
	next, err := assemble([]byte(certPEM), key, authorities)
	if err != nil {
		return fmt.Errorf("install a certificate: %w", err)
	}
	// The bundle comes first: it has the CAs of the old and the new certificate. The key comes last: if a crash comes
	// before that, Open finds the key that belongs to the certificate.
	if err := keyfile.Write(s.file(caFile), []byte(authorities), keyfile.Public); err != nil {
		return err
	}
	if err := keyfile.Write(s.file(certFile), []byte(certPEM), keyfile.Public); err != nil {
		return err
	}
	if err := durable.Rename(s.file(nextFile), s.file(keyFile)); err != nil {
		return fmt.Errorf("install a certificate: %w", err)
	}
	s.set(next)
	return nil
}
