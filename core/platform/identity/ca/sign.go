package ca

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
)

const (
	// NodeLifetime is the lifetime of a node's certificate. It is renewed before 80 percent of it.
	NodeLifetime = 90 * 24 * time.Hour
	// InterimLifetime is the lifetime of a certificate that a stopped voter signs for itself.
	InterimLifetime = 7 * 24 * time.Hour
	// maxAddresses is the maximum number of DNS names and IP addresses in one certificate.
	maxAddresses = 32
)

// Issued is a signed certificate.
type Issued struct {
	PEM      string
	Serial   string // as in core.Certificate
	NotAfter time.Time
	CA       core.Digest
}

// Record returns the certificate's entry in the Member object.
func (i Issued) Record() core.Certificate {
	return core.Certificate{Serial: i.Serial, NotAfter: i.NotAfter, CA: i.CA}
}

// SignNode signs a node's certificate request (PEM, see credentials.Store.Request), for servers and clients. DNS names
// and IP addresses come from the request. The node's name does not: the caller must have verified it.
func (c *CA) SignNode(csr []byte, node string, now time.Time) (Issued, error) {
	return c.signNode(csr, node, now, NodeLifetime)
}

// SignInterim is SignNode for a certificate that the store does not know. It is needed only until the cluster has a
// leader again.
func (c *CA) SignInterim(csr []byte, node string, now time.Time) (Issued, error) {
	// Earlier releases made CAs that are valid only from their creation on.
	if now.Before(c.cert.NotBefore) {
		return Issued{}, core.Errorf(core.CodeConflict,
			"the cluster's CA is not valid before %s: a clock was ahead when it was made, or this clock is behind now",
			c.cert.NotBefore.Format(time.RFC3339)).
			WithHint("wait until then. Or set all clocks to that time, start instard, and run `instar cluster "+
				"certificate renew -ca`; then correct the clocks, restart instard, and follow `%s`", core.Command("status"))
	}
	return c.signNode(csr, node, now, InterimLifetime)
}

func (c *CA) signNode(csr []byte, node string, now time.Time, lifetime time.Duration) (Issued, error) {
	req, err := parseRequest(csr)
	if err != nil {
		return Issued{}, err
	}
	if len(req.DNSNames)+len(req.IPAddresses) > maxAddresses {
		return Issued{}, core.Errorf(core.CodeInvalid, "the certificate request of %q has more than %d addresses",
			node, maxAddresses)
	}
	for _, name := range req.DNSNames {
		if !isHostName(name) {
			return Issued{}, core.Errorf(core.CodeInvalid,
				"the certificate request of %q has %q, which is not a valid DNS name (example: api.example.org)", node, name)
		}
	}
	return c.sign(req, identity.Name{Cluster: c.cluster, Kind: identity.KindNode, ID: node}, now, lifetime,
		&x509.Certificate{
			DNSNames: req.DNSNames, IPAddresses: req.IPAddresses,
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		})
}

// SignClient signs the certificate request of an API client. token is the id of the Token object with the client's
// role. Deleting the object revokes the certificate.
func (c *CA) SignClient(csr []byte, token string, now time.Time, lifetime time.Duration) (Issued, error) {
	req, err := parseRequest(csr)
	if err != nil {
		return Issued{}, err
	}
	if lifetime <= 0 {
		return Issued{}, core.Errorf(core.CodeInvalid, "a certificate must be valid for longer than %s", lifetime)
	}
	return c.sign(req, identity.Name{Cluster: c.cluster, Kind: identity.KindClient, ID: token}, now, lifetime,
		&x509.Certificate{
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		})
}

// sign completes a template and signs it. The certificate is valid only within the lifetime of the CA's.
func (c *CA) sign(
	req *x509.CertificateRequest, name identity.Name, now time.Time, lifetime time.Duration, template *x509.Certificate,
) (Issued, error) {
	if err := name.Check(); err != nil {
		return Issued{}, err
	}
	if now.After(c.cert.NotAfter) {
		return Issued{}, core.Errorf(core.CodeUnavailable, "the cluster's CA expired on %s",
			c.cert.NotAfter.Format(time.DateOnly)).
			WithHint("docs/operation/security.md describes how to replace it")
	}
	serial, err := newSerial()
	if err != nil {
		return Issued{}, err
	}
	template.SerialNumber = serial
	template.Subject = pkix.Name{Organization: c.cert.Subject.Organization, CommonName: name.ID}
	template.URIs = []*url.URL{name.URI()}
	template.NotBefore, template.NotAfter = now.Add(-Skew), now.Add(lifetime).Truncate(time.Second)
	if template.NotBefore.Before(c.cert.NotBefore) {
		// the clock of this voter is behind the clock of the one that made the CA
		template.NotBefore = c.cert.NotBefore
	}
	if template.NotAfter.After(c.cert.NotAfter) {
		template.NotAfter = c.cert.NotAfter
	}
	template.KeyUsage = x509.KeyUsageDigitalSignature
	template.BasicConstraintsValid = true
	der, err := x509.CreateCertificate(rand.Reader, template, c.cert, req.PublicKey, c.key)
	if err != nil {
		return Issued{}, fmt.Errorf("sign the certificate of %s: %w", name, err)
	}
	return Issued{
		PEM: encode(der), Serial: identity.Serial(serial), NotAfter: template.NotAfter.UTC(), CA: c.Digest(),
	}, nil
}

// parseRequest accepts one request, signed with its own ECDSA P-256 key.
func parseRequest(csr []byte) (*x509.CertificateRequest, error) {
	block, rest := pem.Decode(csr)
	if block == nil || block.Type != reqBlock || len(bytes.TrimSpace(rest)) > 0 {
		return nil, core.Errorf(core.CodeInvalid, "this is not a certificate request: it must be one PEM block %q", reqBlock)
	}
	req, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return nil, core.Errorf(core.CodeInvalid, "the certificate request does not decode: %w", err)
	}
	if err := req.CheckSignature(); err != nil {
		return nil, core.Errorf(core.CodeInvalid, "the certificate request is not signed by its own key: %w", err)
	}
	if key, ok := req.PublicKey.(*ecdsa.PublicKey); !ok || key.Curve != elliptic.P256() {
		return nil, core.Errorf(core.CodeInvalid, "the certificate request must have an ECDSA P-256 key")
	}
	return req, nil
}

// isHostName reports whether a name has only labels of letters, digits and inner hyphens; no wildcards.
func isHostName(name string) bool {
	if name == "" || len(name) > 253 {
		return false
	}
	for label := range strings.SplitSeq(strings.ToLower(name), ".") {
		if label == "" || len(label) > 63 || strings.Trim(label, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" ||
			label[0] == '-' || label[len(label)-1] == '-' {
			return false
		}
	}
	return true
}
