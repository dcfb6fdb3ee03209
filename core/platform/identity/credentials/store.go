package credentials

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/platform/identity/ca"
	"github.com/instarhq/instar/core/platform/identity/keyfile"
	"github.com/instarhq/instar/sdk/kit/durable"
)

const (
	keyFile  = "node.key"
	nextFile = "node.key.next"
	certFile = "node.crt"
	caFile   = "ca.crt"
)

// Store has a node's credentials. Safe for concurrent use.
type Store struct {
	dir string
	// Now is the clock for the validity of certificates; set it before the first use. Default time.Now.
	Now func() time.Time

	files sync.Mutex // held while files are written

	mu      sync.RWMutex
	check   func(identity.Peer) error
	current *material // nil: no certificate yet
	changed chan struct{}
}

// material is what a handshake needs. It never changes: a renewal makes another one.
type material struct {
	self   identity.Peer
	cert   tls.Certificate // the leaf, then the CA certificates: a machine that joins knows their digest
	bundle []*x509.Certificate
	pool   *x509.CertPool
}

// Open reads a directory. It may be empty or missing: see Installed. If a crash interrupted a renewal, Open completes
// it when the new certificate is there.
func Open(dir string) (*Store, error) {
	s := Empty(dir)
	certPEM, err := os.ReadFile(s.file(certFile))
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return nil, fmt.Errorf("node certificate: %w", err)
	}
	bundle, err := os.ReadFile(s.file(caFile))
	if err != nil {
		return nil, fmt.Errorf("CA certificates: %w", err)
	}
	key, err := s.keyOf(certPEM)
	if err != nil {
		return nil, err
	}
	s.current, err = assemble(certPEM, key, string(bundle))
	if err != nil {
		return nil, core.Errorf(core.CodeCorrupt, "the credentials of the node in %s: %w", dir, err).
			WithHint("restore these files from a copy of the data directory")
	}
	return s, nil
}

// Empty returns a store without a certificate, whatever the directory has. Install replaces those files.
func Empty(dir string) *Store { return &Store{dir: dir, Now: time.Now, changed: make(chan struct{})} }

func (s *Store) file(name string) string { return filepath.Join(s.dir, name) }

// keyOf reads the key of the certificate: node.key, or node.key.next if a crash came before it was renamed.
func (s *Store) keyOf(certPEM []byte) ([]byte, error) {
	next, err := keyfile.ReadSecret(s.file(nextFile))
	if err == nil {
		if _, err := tls.X509KeyPair(certPEM, next); err == nil {
			return next, durable.Rename(s.file(nextFile), s.file(keyFile))
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("node key: %w", err)
	}
	key, err := keyfile.ReadSecret(s.file(keyFile))
	if err != nil {
		return nil, fmt.Errorf("node key: %w", err)
	}
	return key, nil
}

// assemble verifies that key, certificate and bundle belong together.
func assemble(certPEM, key []byte, bundle string) (*material, error) {
	pair, err := tls.X509KeyPair(certPEM, key)
	if err != nil {
		return nil, core.Errorf(core.CodeInvalid, "certificate and key: %w", err)
	}
	self, err := identity.PeerOf(pair.Leaf)
	if err != nil {
		return nil, err
	}
	authorities, err := ca.ParseBundle(bundle)
	if err != nil {
		return nil, err
	}
	m := &material{self: self, bundle: authorities, pool: x509.NewCertPool()}
	m.cert = tls.Certificate{Certificate: [][]byte{pair.Leaf.Raw}, PrivateKey: pair.PrivateKey, Leaf: pair.Leaf}
	for _, a := range authorities {
		m.pool.AddCert(a)
		m.cert.Certificate = append(m.cert.Certificate, a.Raw)
	}
	// Verified at its NotBefore: a certificate that has expired since is still this node's, and is refused when it is
	// used.
	if err := m.verify(pair.Leaf, pair.Leaf.NotBefore, x509.ExtKeyUsageServerAuth); err != nil {
		return nil, err
	}
	return m, nil
}

// Installed reports whether the node has a certificate, expired or not.
func (s *Store) Installed() bool { return s.material() != nil }

// Self returns this node's identity from its certificate; false: there is no certificate yet.
func (s *Store) Self() (identity.Peer, bool) {
	m := s.material()
	if m == nil {
		return identity.Peer{}, false
	}
	return m.self, true
}

// Leaf returns the node's certificate; nil: there is none yet.
func (s *Store) Leaf() *x509.Certificate {
	if m := s.material(); m != nil {
		return m.cert.Leaf
	}
	return nil
}

// Bundle returns the CA certificates that are trusted, as Cluster.CA has them.
func (s *Store) Bundle() []string {
	m := s.material()
	if m == nil {
		return nil
	}
	out := make([]string, len(m.bundle))
	for i, a := range m.bundle {
		out[i] = ca.Encode(a)
	}
	return out
}

// Changed returns a channel that is closed when the certificate or the bundle is replaced.
func (s *Store) Changed() <-chan struct{} {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.changed
}

// SetCheck sets a function that may refuse a peer with a valid certificate, because its serial number was revoked.
// Every handshake calls it.
func (s *Store) SetCheck(check func(identity.Peer) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.check = check
}

func (s *Store) material() *material {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.current
}

func (s *Store) set(m *material) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current = m
	close(s.changed)
	s.changed = make(chan struct{})
}

// SetBundle replaces the CA certificates. One of them must have signed the node's certificate.
func (s *Store) SetBundle(pems []string) error {
	s.files.Lock()
	defer s.files.Unlock()
	m := s.material()
	if m == nil {
		return errNoCertificate()
	}
	bundle := strings.Join(pems, "")
	if bundle == strings.Join(s.Bundle(), "") {
		return nil
	}
	key, err := keyfile.ReadSecret(s.file(keyFile))
	if err != nil {
		return fmt.Errorf("node key: %w", err)
	}
	next, err := assemble([]byte(ca.Encode(m.cert.Leaf)), key, bundle)
	if err != nil {
		return fmt.Errorf("CA certificates: %w", err)
	}
	if err := keyfile.Write(s.file(caFile), []byte(bundle), keyfile.Public); err != nil {
		return err
	}
	s.set(next)
	return nil
}

func errNoCertificate() error {
	return core.Errorf(core.CodeUnavailable, "this node has no certificate yet").
		WithHint("instar cluster init, or instar cluster join TOKEN")
}
