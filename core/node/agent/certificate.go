package agent

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/inmemory"
)

// Certificates configures how a node gets the certificates of its routes, and their other secret files.
type Certificates struct {
	// Get gives the value with this number of the certificate for a host: the chain and its private key, in PEM.
	Get func(ctx context.Context, host string, number int) ([]byte, error)
	// Users gives the users of a route's basic authentication.
	Users func(ctx context.Context, route string, pin core.SecretPin) ([]byte, error)
	Dir   string // names the folder in memory that has the files; the directory itself is not created
}

// certificates are the files that drivers read. They are in memory. A renewed certificate replaces the content of its
// file.
type certificates struct {
	mu      sync.Mutex
	folder  *inmemory.Folder  // nil: not opened yet
	written map[string]string // by host: the id of the value in its file
}

// addCertificate gives the route as its driver needs it: with the path of the certificate's file. If it gives both a
// route and an error, the file still has the previous certificate.
func (c *carrier) addCertificate(route *core.Route) (*core.Route, error) {
	var path string
	var err error
	switch {
	case route.Removed:
		return route, nil
	case route.IsTLSChallenge():
		path, err = c.agent.writeChallengeCertificate(route)
	case route.Spec.TLS.IsManaged():
		path, err = c.agent.updateCertificateFile(c.ctx, &route.Spec)
	default:
		return route, nil
	}
	if path == "" {
		return nil, err
	}
	copied := *route
	copied.Spec.TLS = &core.TLS{Certificate: path, Key: path}
	return &copied, err
}

// updateCertificateFile writes the current certificate for a host to its file, and gives the file's path. If that fails
// and the file has the previous certificate, it gives the path and the error; without a file the path is empty.
func (a *Agent) updateCertificateFile(ctx context.Context, route *core.RouteSpec) (path string, err error) {
	view := a.view()
	// The file is that of the route's host, so its path stays when another certificate takes over.
	host, issuedFor := route.Host, state.CertificateHost(view, route)
	desired, _ := state.Certificates.Get(view, issuedFor)
	value, _ := state.SecretValues.Get(view, core.SecretValueID(core.CertificateSecret(issuedFor), desired.Value))
	c := &a.certificates
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := a.openCertificates(); err != nil {
		return "", err
	}
	path = c.folder.Path(host, 0)
	if desired.Value == 0 {
		if _, missing := os.Stat(path); missing != nil {
			path = ""
		}
		return path, explainNoCertificate(&desired, host) // the file may have a wildcard whose route was removed
	}
	if c.written[host] == value.ID {
		return path, nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	data, err := a.cfg.Certificates.Get(ctx, issuedFor, desired.Value)
	if err == nil {
		err = c.write(host, path, data)
	}
	if err == nil {
		c.written[host] = value.ID
		return path, nil
	}
	err = sdk.Unavailable(0, "the certificate for %s cannot be obtained: %w", host, err)
	if _, missing := os.Stat(path); missing != nil {
		return "", err
	}
	return path, err
}

// openCertificates opens the folder in memory. The caller has the lock.
func (a *Agent) openCertificates() (err error) {
	c := &a.certificates
	if c.folder != nil {
		return nil
	}
	c.folder, err = inmemory.OpenShared(a.cfg.Certificates.Dir)
	if err != nil {
		return sdk.Unavailable(0, "certificates cannot be stored in memory: %w", err)
	}
	c.written = map[string]string{}
	return nil
}

// writeChallengeCertificate makes the certificate with which a route answers a challenge of the type tls-alpn-01, and
// gives the path of its file. Each answer has its own file, so that the driver cannot use an earlier one.
func (a *Agent) writeChallengeCertificate(route *core.Route) (string, error) {
	c := &a.certificates
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := a.openCertificates(); err != nil {
		return "", err
	}
	id := challengeFile(route)
	path := c.folder.Path(id, 0)
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	pair, err := acmez.TLSALPN01ChallengeCert(acme.Challenge{
		Type: acme.ChallengeTypeTLSALPN01, Identifier: acme.Identifier{Type: "dns", Value: route.Spec.Host},
		KeyAuthorization: route.Challenge,
	})
	if err != nil {
		return "", err
	}
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		return "", err
	}
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	if err := c.write(id, path, text); err != nil {
		return "", sdk.Unavailable(0, "the answer for the certificate authority cannot be stored in memory: %w", err)
	}
	return path, nil
}

// challengeFile gives the id of the file for a route's answer. No host has such a name.
func challengeFile(route *core.Route) string {
	sum := sha256.Sum256([]byte(route.Challenge))
	return route.Spec.Host + "~" + hex.EncodeToString(sum[:8])
}

// explainNoCertificate gives the error for a host whose first certificate has not been issued.
func explainNoCertificate(c *core.HostCertificate, host string) error {
	if c.Failure != "" {
		return sdk.Unavailable(0, "no certificate for %s yet: %s", host, c.Failure)
	}
	return sdk.Unavailable(0, "no certificate for %s yet; it is being ordered", host)
}

// write replaces a certificate's file in one step: a driver that reads it finds the old one or the new one.
func (c *certificates) write(host, path string, data []byte) error {
	if _, err := os.Stat(path); err != nil {
		return c.folder.Write(host, -1, []inmemory.File{{Data: data, Mode: 0o400, UID: -1}})
	}
	if err := os.Chmod(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return durable.WriteFile(path, data, 0o400)
}

// removeUnusedCertificates removes the certificate files of hosts without routes.
func (a *Agent) removeUnusedCertificates(view *state.View) {
	c := &a.certificates
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.folder == nil {
		return
	}
	used := map[string]bool{}
	for _, route := range state.Routes.All(view) {
		if route.Spec.TLS.IsManaged() {
			used[route.Spec.Host] = true
		}
		if route.Users != nil {
			used[usersFileID(route.Users)] = true
		}
		if route.IsTLSChallenge() {
			used[challengeFile(&route)] = true
		}
	}
	for host := range c.written {
		if !used[host] {
			delete(c.written, host)
		}
	}
	if err := c.folder.Sweep(func(host string) bool { return used[host] }); err != nil {
		a.log.Warn("certificates that no route uses cannot be removed", "error", fmt.Errorf("in memory: %w", err))
	}
}

// wakeCertificateRoutes wakes the carriers of the routes of a host, so that they update its certificate file.
func (a *Agent) wakeCertificateRoutes(view *state.View, host string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for key, c := range a.carriers {
		route, _ := state.Routes.Get(view, key.route)
		isCovered := route.Spec.Host == host || core.WildcardOf(route.Spec.Host) == host
		if isCovered && route.Spec.TLS.IsManaged() {
			c.wakeUp()
		}
	}
}

// certificatePoll is the delay before a carrier retries to get a renewed certificate. The driver uses the previous one
// until then.
const certificatePoll = 5 * time.Second
