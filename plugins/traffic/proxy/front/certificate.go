package front

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/sdk/textfile"
)

// recheck is the minimum time between two checks whether the files have changed.
const recheck = time.Second

// Certificate is a key pair in files. It is loaded again when they change.
type Certificate struct {
	CertFile, KeyFile string

	mu      sync.Mutex
	pair    *tls.Certificate
	stamp   [2]stamp
	checked time.Time
}

// stamp tells one version of a file from another.
type stamp struct {
	modified time.Time
	size     int64
}

// LoadCertificate reads a key pair. The error names the files.
func LoadCertificate(certFile, keyFile string) (*Certificate, error) {
	c := &Certificate{CertFile: certFile, KeyFile: keyFile}
	stamps, err := c.stamps()
	if err != nil {
		return nil, err
	}
	c.pair, err = c.load()
	if err != nil {
		return nil, err
	}
	c.stamp, c.checked = stamps, time.Now()
	return c, nil
}

func (c *Certificate) load() (*tls.Certificate, error) {
	pair, err := textfile.KeyPair(c.CertFile, c.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("certificate %s with key %s: %w", c.CertFile, c.KeyFile, err)
	}
	if pair.Leaf == nil {
		pair.Leaf, err = x509.ParseCertificate(pair.Certificate[0])
		if err != nil {
			return nil, fmt.Errorf("certificate %s: %w", c.CertFile, err)
		}
	}
	return &pair, nil
}

func (c *Certificate) stamps() (s [2]stamp, err error) {
	for i, name := range []string{c.CertFile, c.KeyFile} {
		info, err := os.Stat(name)
		if err != nil {
			return s, err
		}
		s[i] = stamp{info.ModTime(), info.Size()}
	}
	return s, nil
}

// current returns the key pair, loaded again if its files have changed. If it cannot be loaded, because only one file
// has been replaced so far, the previous pair stays in use until the next attempt.
func (c *Certificate) current(logger hclog.Logger) *tls.Certificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); now.Sub(c.checked) >= recheck {
		c.checked = now
		stamps, err := c.stamps()
		if err == nil && stamps != c.stamp {
			var pair *tls.Certificate
			pair, err = c.load()
			if err == nil {
				c.pair, c.stamp = pair, stamps
				logger.Info("certificate loaded again", "file", c.CertFile)
			}
		}
		if err != nil {
			logger.Warn("cannot load the changed certificate, using the previous one", "error", err)
		}
	}
	return c.pair
}

// challengeProtocol is what a certificate authority negotiates for a challenge of the type tls-alpn-01 (RFC 8737).
const challengeProtocol = "acme-tls/1"

// challengeExtension identifies certificates that answer such a challenge.
var challengeExtension = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 1, 31}

// IsChallenge reports whether the certificate is the answer to a challenge, and not for other clients.
func (c *Certificate) IsChallenge() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.pair.Leaf.Extensions, func(e pkix.Extension) bool {
		return e.Id.Equal(challengeExtension)
	})
}

// Certificates are those of one listener, by host.
type Certificates struct {
	byHost     map[string]*Certificate // "" for routes of any host
	challenges map[string]*Certificate // only for certificate authorities
	all        []*Certificate
	logger     hclog.Logger
}

// NewCertificates makes the set of a listener from its routes' hosts.
func NewCertificates(byHost, challenges map[string]*Certificate, logger hclog.Logger) *Certificates {
	c := &Certificates{byHost: byHost, challenges: challenges, logger: logger}
	for _, cert := range byHost {
		c.all = append(c.all, cert)
	}
	slices.SortFunc(c.all, func(a, b *Certificate) int { return strings.Compare(a.CertFile, b.CertFile) })
	return c
}

// answerChallenge returns the certificate that answers a certificate authority.
func (c *Certificates) answerChallenge(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if cert, ok := c.challenges[strings.ToLower(hello.ServerName)]; ok {
		return cert.current(c.logger), nil
	}
	return nil, errNoCertificate
}

var errNoCertificate = errors.New("no certificate for this name")

// Choose returns the certificate for a handshake: that of the route with this host, with its wildcard, or for
// any host, else one that is valid for the name. A client that sends no name gets the first certificate.
func (c *Certificates) Choose(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	name := strings.TrimSuffix(strings.ToLower(hello.ServerName), ".")
	_, parent, _ := strings.Cut(name, ".")
	for _, host := range []string{name, "*." + parent, ""} {
		cert, ok := c.byHost[host]
		if ok {
			return cert.current(c.logger), nil
		}
	}
	for _, cert := range c.all {
		if pair := cert.current(c.logger); pair.Leaf.VerifyHostname(name) == nil {
			return pair, nil
		}
	}
	if len(c.all) > 0 && name == "" {
		return c.all[0].current(c.logger), nil
	}
	return nil, errNoCertificate
}
