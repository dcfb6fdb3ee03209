package client

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

// PinnedProtocol is the name in ALPN with which a client asks for the certificate of the node, if the API address also
// has one for browsers. The server never selects it.
const PinnedProtocol = "instar-pinned"

// Options are the address of a daemon, and the credentials for it.
type Options struct {
	// Address is unix:///PATH, https://HOST:PORT or http://HOST:PORT. Commas separate the https addresses of several
	// members of one cluster: the client prefers the first, and goes on at another if that fails.
	Address string
	// Members are further addresses; nil: the client does not look for any.
	Members *Members
	// Token is sent with every request; empty: none. It is never sent without encryption, except to this machine.
	Token string
	// CA has the certificates of the cluster's CA in PEM. The server must have a node certificate of it; its host name
	// is not checked. If CA and CADigest are empty, the server is checked like any website.
	CA string
	// CADigest is the SHA-256 digest of the CA's certificate, "sha256:…". It can replace CA, because nodes send that
	// certificate in the TLS handshake.
	CADigest string
	// Certificate and Key are a client certificate in PEM; empty: none.
	Certificate, Key string
	// Version is the version of the calling program, for errors that come from different versions. May be empty.
	Version string
}

// Open returns a client. It does not connect yet.
func Open(o Options) (*Client, error) {
	if o.Members != nil && o.CA == "" && o.CADigest == "" {
		return nil, core.Errorf(core.CodeInvalid, "without the CA of a cluster, its members cannot be verified")
	}
	isList := strings.HasPrefix(o.Address, "http") && strings.Contains(o.Address, ",")
	if isList || o.Members != nil {
		return openCluster(o)
	}
	return openOne(o)
}

func openOne(o Options) (*Client, error) {
	e, err := parseAddress(o.Address)
	if err != nil {
		return nil, err
	}
	secure := strings.HasPrefix(e.base, "https://")
	if !secure && o.Certificate != "" {
		// A socket would identify the caller by the user of the process, who may have more rights.
		return nil, core.Errorf(core.CodeInvalid, "a client certificate cannot be used at %s, which has no TLS", o.Address).
			WithHint("use the https:// address of a node")
	}
	if secure {
		e.transport.TLSClientConfig, err = o.tls()
		if err != nil {
			return nil, err
		}
		e.transport.ForceAttemptHTTP2 = true
	}
	c := &Client{endpoint: e, version: o.Version}
	c.http = &http.Client{Transport: c.watchedTransport(), CheckRedirect: neverRedirect}
	if o.Token != "" {
		if !secure && !isPrivate(e) {
			return nil, core.Errorf(core.CodeInvalid, "a token is not sent to %s: the connection is not encrypted",
				o.Address).WithHint("use https://")
		}
		c.http.Transport = bearer{token: strings.TrimSpace(o.Token), next: c.http.Transport}
	}
	return c, nil
}

// neverRedirect makes the client follow no redirects, which would send the credentials to another server. The API has
// none.
func neverRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

// isPrivate reports whether requests do not leave this machine.
func isPrivate(e endpoint) bool {
	u, err := url.Parse(e.base)
	if err != nil {
		return false
	}
	ip := net.ParseIP(u.Hostname())
	return e.unix || u.Hostname() == "localhost" || (ip != nil && ip.IsLoopback())
}

// bearer adds the token to every request.
type bearer struct {
	token string
	next  http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (b bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+b.token)
	return b.next.RoundTrip(r)
}

func (o Options) tls() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS13}
	if o.Certificate != "" || o.Key != "" {
		pair, err := tls.X509KeyPair([]byte(o.Certificate), []byte(o.Key))
		if err != nil {
			return nil, core.Errorf(core.CodeInvalid, "client certificate: %w", err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	if o.CA == "" && o.CADigest == "" {
		return c, nil
	}
	roots := x509.NewCertPool()
	if o.CA != "" && !roots.AppendCertsFromPEM([]byte(o.CA)) {
		return nil, core.Errorf(core.CodeInvalid, "the given CA contains no certificate")
	}
	c.NextProtos = []string{"h2", "http/1.1", PinnedProtocol}
	// The check of Go compares host names. Here any node of the cluster is accepted under any name.
	c.InsecureSkipVerify = true //nolint:gosec // VerifyConnection checks the certificate
	c.VerifyConnection = func(state tls.ConnectionState) error {
		trusted := roots
		if o.CA == "" {
			authority := findAuthority(state, o.CADigest)
			if authority == nil {
				return errNotNode(o.Address, "none of its certificates has the digest "+o.CADigest)
			}
			trusted = x509.NewCertPool()
			trusted.AddCert(authority)
		}
		return verifyNode(o.Address, state.PeerCertificates[0], trusted)
	}
	return c, nil
}

// verifyNode checks that a certificate belongs to a node of the cluster.
func verifyNode(address string, leaf *x509.Certificate, roots *x509.CertPool) error {
	if _, err := leaf.Verify(x509.VerifyOptions{
		Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}); err != nil {
		return explainUnverified(address, leaf, roots, err)
	}
	if len(leaf.URIs) != 1 || leaf.URIs[0].Scheme != "instar" || !strings.HasPrefix(leaf.URIs[0].Path, "/node/") {
		return errNotNode(address, "its certificate is not one of a node")
	}
	return nil
}

// explainUnverified tells a node of the cluster whose certificate is not valid now from a stranger.
func explainUnverified(address string, leaf *x509.Certificate, roots *x509.CertPool, cause error) error {
	_, err := leaf.Verify(x509.VerifyOptions{
		Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, CurrentTime: leaf.NotAfter,
	})
	switch now := time.Now(); {
	case err != nil:
	case now.After(leaf.NotAfter):
		return core.Errorf(core.CodeDenied, "the certificate of the node at %s has expired on %s", address,
			leaf.NotAfter.Format(time.DateOnly)).
			WithHint("the node was off for too long, or your clock is wrong. On that machine, `instar status` says what to " +
				"do; a voter needs `instard cluster renew`")
	case now.Before(leaf.NotBefore):
		return core.Errorf(core.CodeDenied, "the certificate of the node at %s is not valid before %s", address,
			leaf.NotBefore.Format(time.DateOnly)).WithHint("check the clocks of this machine and of that node")
	}
	return errNotNode(address, cause.Error())
}

func errNotNode(address, why string) error {
	return core.Errorf(core.CodeDenied, "%s is not a node of the cluster that was expected: %s", address, why).
		WithHint("the address is wrong, the cluster's CA has been replaced (instar login again), or another machine " +
			"intercepts the connection")
}

// findAuthority returns the CA with the digest from the certificates that a server has sent; nil: there is none.
func findAuthority(state tls.ConnectionState, digest string) *x509.Certificate {
	for _, cert := range state.PeerCertificates {
		if cert.IsCA && digestOf(cert) == digest {
			return cert
		}
	}
	return nil
}

// DigestOf returns the digest of a CA's certificate in PEM, as in Options.CADigest.
func DigestOf(certificate string) (string, error) {
	block, _ := pem.Decode([]byte(certificate))
	if block == nil {
		return "", core.Errorf(core.CodeInternal, "the CA's certificate does not decode")
	}
	return fmt.Sprintf("sha256:%x", sha256.Sum256(block.Bytes)), nil
}

func digestOf(cert *x509.Certificate) string {
	return fmt.Sprintf("sha256:%x", sha256.Sum256(cert.Raw))
}

// Authority is the CA of a cluster that a server has sent. It is not verified.
type Authority struct {
	PEM    string
	Digest string
}

// Inspect returns the CA of a server's cluster. It cannot verify it: the caller must compare the digest with one from a
// trusted source before it sends credentials. Inspect itself makes only a TLS handshake. Of several addresses, the
// first that shows a CA counts.
func Inspect(ctx context.Context, address string) (Authority, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	addresses := strings.Split(address, ",")
	found, failures := make(chan Authority, len(addresses)), make(chan error, len(addresses))
	for _, one := range addresses {
		go func() {
			if authority, err := inspectOne(ctx, strings.TrimSpace(one)); err == nil {
				found <- authority
			} else {
				failures <- err
			}
		}()
	}

	var last error
	for range addresses {
		select {
		case authority := <-found:
			return authority, nil
		case last = <-failures:
		}
	}
	return Authority{}, last
}

func inspectOne(ctx context.Context, address string) (Authority, error) {
	e, err := parseAddress(address)
	if err != nil {
		return Authority{}, err
	}
	host := strings.TrimPrefix(e.base, "https://")
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: 10 * time.Second}, Config: &tls.Config{
		MinVersion: tls.VersionTLS13, InsecureSkipVerify: true, //nolint:gosec // the caller verifies the CA
		NextProtos: []string{"http/1.1", PinnedProtocol},
	}}
	conn, err := dialer.DialContext(ctx, "tcp", host)
	if err != nil {
		return Authority{}, core.Errorf(core.CodeUnavailable, "no instard answers at %s: %w", address, unreachable{err}).
			WithHint("is it the API address of a node, and is the node a member of a cluster?")
	}
	defer func() { _ = conn.Close() }() // nothing was sent
	state := conn.(*tls.Conn).ConnectionState()
	for _, cert := range state.PeerCertificates {
		roots := x509.NewCertPool()
		roots.AddCert(cert)
		if !cert.IsCA {
			continue
		}
		leaf := state.PeerCertificates[0]
		err := verifyNode(address, leaf, roots)
		if err == nil {
			text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}))
			return Authority{PEM: text, Digest: digestOf(cert)}, nil
		}
		if time.Now().After(leaf.NotAfter) && leaf.CheckSignatureFrom(cert) == nil {
			return Authority{}, err
		}
	}
	return Authority{}, core.Errorf(core.CodeDenied, "%s is not a node of an instar cluster: it shows no CA", address)
}
