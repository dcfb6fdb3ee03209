package sdktest

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

var trafficTLS = []trafficCheck{
	{"tls/certificate", "each host of a listener has its certificate, which is read again after a change", checkTLS},
	{"tls/challenge", "only clients of the protocol acme-tls/1 get the answer to a challenge", checkTLSChallenge},
}

// writeCertificate writes a new certificate for the host of a route into its files, and returns it.
func (c *trafficRun) writeCertificate(r sdk.Route, extensions ...pkix.Extension) []byte {
	c.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		c.Fatalf("generate a key: %v", err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		c.Fatalf("encode a key: %v", err)
	}

	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: r.Host}, DNSNames: []string{r.Host}, ExtraExtensions: extensions,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
	}
	public, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		c.Fatalf("create a certificate: %v", err)
	}

	for path, block := range map[string]*pem.Block{
		r.TLS.KeyFile: {Type: "PRIVATE KEY", Bytes: private}, r.TLS.CertificateFile: {Type: "CERTIFICATE", Bytes: public},
	} {
		if err := durable.WriteFile(path, pem.EncodeToMemory(block), 0o600); err != nil {
			c.Fatalf("%v", err)
		}
	}
	return public
}

// secureRoute returns a route with TLS that leads to mirror. Its files do not exist yet.
func (c *trafficRun) secureRoute(listen, host string) sdk.Route {
	c.Helper()
	r, dir := next(c.route(), pool(1, 1, c.serveHTTP(mirror))), c.TempDir()
	r.Listen, r.Host = listen, host
	r.TLS = &sdk.TLS{CertificateFile: filepath.Join(dir, "cert.pem"), KeyFile: filepath.Join(dir, "key.pem")}
	return r
}

// dialTLS does not verify the certificate, because the checks compare it.
func (c *trafficRun) dialTLS(r sdk.Route, protocol string) *tls.Conn {
	c.Helper()
	config := &tls.Config{ServerName: r.Host, NextProtos: []string{protocol}, InsecureSkipVerify: true}
	conn := tls.Client(c.dial(r).conn, config)
	if err := conn.HandshakeContext(c.Context()); err != nil {
		c.Fatalf("handshake for %s at a listener with Route.tls: %v", protocol, err)
	}
	return conn
}

func (c *trafficRun) hasCertificate(r sdk.Route, protocol string, want []byte) bool {
	c.Helper()
	conn := c.dialTLS(r, protocol)
	defer func() { _ = conn.Close() }() // nothing was sent
	return slices.Equal(conn.ConnectionState().PeerCertificates[0].Raw, want)
}

func checkTLS(c *trafficRun) {
	c.require(sdk.CapTLS)
	listen := c.freeListen()
	one, two := c.secureRoute(listen, "a.example"), c.secureRoute(listen, "b.example")
	first, second := c.writeCertificate(one), c.writeCertificate(two)
	c.apply(one)
	c.apply(two)
	if !c.hasCertificate(one, "http/1.1", first) || !c.hasCertificate(two, "http/1.1", second) {
		c.Fatalf("a client does not get the TLS.certificate_file of its host: choose it by the server name")
	}

	conn := c.dialTLS(one, "http/1.1")
	_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: a.example\r\n\r\n") // the reader finds out
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		c.Fatalf("GET over TLS: %v", err)
	}
	_ = answer.Body.Close() // only the status counts
	wantField(c, "the status of GET over TLS", answer.StatusCode, http.StatusOK)

	renewed := c.writeCertificate(one)
	eventually(c, c.patience(), "the driver reads TLS.certificate_file again after a change", func() bool {
		<-time.After(c.aWhile() / 20) // a handshake is expensive
		return c.hasCertificate(one, "http/1.1", renewed)
	})
}

func checkTLSChallenge(c *trafficRun) {
	c.require(sdk.CapTLS, sdk.CapTLSChallenge)
	listen := c.freeListen()
	site, challenge := c.secureRoute(listen, "a.example"), c.secureRoute(listen, "a.example")
	challenge.Path = "/.well-known/acme-challenge"

	// The extension acmeIdentifier of RFC 8737 has an OCTET STRING of 32 bytes.
	usual, answer := c.writeCertificate(site), c.writeCertificate(challenge, pkix.Extension{
		Id: asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 1, 31}, Critical: true, Value: []byte{0: 4, 1: 32, 33: 0},
	})
	c.apply(site)
	c.apply(challenge)

	if !c.hasCertificate(site, "acme-tls/1", answer) {
		c.Errorf("a client of acme-tls/1 does not get the certificate with the answer")
	}
	if !c.hasCertificate(site, "http/1.1", usual) {
		c.Errorf("a client of HTTP does not get the usual certificate during a challenge")
	}
}
