package listener

import (
	"crypto/tls"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/textfile"
)

// reloadEvery is the time after which the files of a certificate are read again.
const reloadEvery = time.Minute

// BrowserCertificate is a certificate of the operator's for the API address. Browsers do not trust the cluster's CA.
type BrowserCertificate struct {
	certificateFile, keyFile string
	log                      hclog.Logger

	mu      sync.Mutex
	current tls.Certificate
	read    time.Time
}

// LoadBrowserCertificate reads a certificate and its key from files in PEM.
func LoadBrowserCertificate(certificateFile, keyFile string, log hclog.Logger) (*BrowserCertificate, error) {
	b := &BrowserCertificate{certificateFile: certificateFile, keyFile: keyFile, log: log}
	if err := b.load(); err != nil {
		return nil, err
	}
	return b, nil
}

func (b *BrowserCertificate) load() error {
	b.read = time.Now()
	certificate, err := textfile.Read(b.certificateFile)
	if err != nil {
		return fmt.Errorf("api: certificate: %w", err)
	}
	key, err := textfile.Read(b.keyFile)
	if err != nil {
		return fmt.Errorf("api: key: %w", err)
	}
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		return fmt.Errorf("api: %s and %s: %w", b.certificateFile, b.keyFile, err)
	}
	b.current = pair
	return nil
}

func (b *BrowserCertificate) get() tls.Certificate {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.read) >= reloadEvery {
		if err := b.load(); err != nil {
			b.log.Warn("the previous certificate stays in use", "error", err)
		}
	}
	return b.current
}

// ConfigFor is a tls.Config.GetConfigForClient. It chooses the certificate for its host names, unless the client has
// pinned the cluster's CA. It requests no client certificate, for which browsers would show a dialog.
func (b *BrowserCertificate) ConfigFor(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	certificate := b.get()
	isNamed := certificate.Leaf.VerifyHostname(hello.ServerName) == nil
	if !isNamed || slices.Contains(hello.SupportedProtos, client.PinnedProtocol) {
		return nil, nil
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{"h2", "http/1.1"}, Certificates: []tls.Certificate{certificate},
	}, nil
}
