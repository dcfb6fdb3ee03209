package docker

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/textfile"
)

// endpoint is the validated configuration of the connection to an engine.
type endpoint struct {
	url     string
	files   tlsFiles
	address netip.Addr // for published ports
	bind    bool       // mounts are files of this machine
}

// tlsFiles are the paths of the TLS files. They are read again for every client, so that renewed certificates are used.
type tlsFiles struct{ ca, certificate, key string }

// check validates the configuration without the engine.
func (c targetConfig) check() (endpoint, error) {
	e := endpoint{url: c.Endpoint, address: c.Address.Addr, files: tlsFiles{c.CA, c.Certificate, c.Key}}
	u, err := url.Parse(c.Endpoint)
	if err != nil {
		return e, sdk.InvalidConfig("endpoint", "%w", err)
	}
	switch u.Scheme {
	case "unix":
		err = e.checkSocket(u)
	case "tcp":
		err = e.checkTLS(u)
	default:
		err = sdk.InvalidConfig("endpoint",
			"%q is not a valid endpoint (examples: unix:///var/run/docker.sock, tcp://10.0.0.7:2376)", c.Endpoint)
	}
	if err != nil {
		return e, err
	}
	if c.Mounts != mountsAuto {
		e.bind = c.Mounts == mountsBind
	}
	if c.RegistryConfig != "" && !filepath.IsAbs(c.RegistryConfig) {
		return e, sdk.InvalidConfig("registry_config", "%q is not an absolute path", c.RegistryConfig)
	}
	for name, value := range c.RegistryEnvironment {
		if name == "" || strings.ContainsAny(name, "=\x00") || strings.ContainsRune(value, 0) {
			return e, sdk.InvalidConfig("registry_environment",
				"%q: a name must not contain =, and neither name nor value a zero byte", name)
		}
	}
	if len(c.LogOptions) > 0 && c.LogDriver == "" {
		return e, sdk.InvalidConfig("log_options", "log_options need a log_driver")
	}
	return e, nil
}

func (e *endpoint) checkSocket(u *url.URL) error {
	if u.Host != "" || !filepath.IsAbs(u.Path) {
		return sdk.InvalidConfig("endpoint", "%q is not a valid socket (example: unix:///var/run/docker.sock)", e.url)
	}
	if e.files != (tlsFiles{}) {
		return sdk.InvalidConfig("endpoint",
			"%s is a unix socket: tls_ca, tls_cert and tls_key are only for tcp:// endpoints", e.url)
	}
	if !e.address.IsValid() {
		e.address = netip.MustParseAddr(loopback)
	}
	e.bind = true
	return nil
}

func (e *endpoint) checkTLS(u *url.URL) error {
	host, _, err := net.SplitHostPort(u.Host)
	if err != nil || host == "" {
		return sdk.InvalidConfig("endpoint", "%q has no host and port (example: tcp://10.0.0.7:2376)", e.url)
	}
	// A client of the engine's API is root on its machine, so TLS with client certificates is required.
	for attribute, file := range map[string]string{
		"tls_ca": e.files.ca, "tls_cert": e.files.certificate, "tls_key": e.files.key,
	} {
		if !filepath.IsAbs(file) {
			return sdk.InvalidConfig(attribute, "%s needs the absolute path of a file instead of %q", e.url, file)
		}
	}
	if _, err := e.files.config(); err != nil {
		return err
	}
	if e.address.IsValid() {
		return nil
	}
	e.address, err = netip.ParseAddr(host)
	if err != nil {
		return sdk.InvalidConfig("address",
			"the endpoint's host %q is not an IP address: set address to the one for published ports", host)
	}
	return nil
}

// config reads the files.
func (f tlsFiles) config() (*tls.Config, error) {
	pem, err := textfile.Read(f.ca)
	if err != nil {
		return nil, sdk.InvalidConfig("tls_ca", "%w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return nil, sdk.InvalidConfig("tls_ca", "%s has no PEM certificate", f.ca)
	}
	pair, err := textfile.KeyPair(f.certificate, f.key)
	if err != nil {
		return nil, sdk.InvalidConfig("tls_cert", "with tls_key: %w", err)
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots, Certificates: []tls.Certificate{pair}}, nil
}

// connections is how many idle connections to an engine are kept. It is about the number of concurrent calls.
const connections = 32

// dial returns a client. It does not connect yet.
func (e *endpoint) dial() (*client.Client, error) {
	transport := &http.Transport{
		MaxIdleConns: connections, MaxIdleConnsPerHost: connections, IdleConnTimeout: 30 * time.Second,
		TLSHandshakeTimeout: 10 * time.Second,
	}
	scheme := "http" // the client cannot detect it from a copied transport
	if e.files != (tlsFiles{}) {
		config, err := e.files.config()
		if err != nil {
			return nil, err
		}
		transport.TLSClientConfig, scheme = config, "https"
	}
	options := []client.Opt{
		client.WithHTTPClient(&http.Client{Transport: transport, CheckRedirect: client.CheckRedirect}),
		client.WithHost(e.url), client.WithScheme(scheme), client.WithUserAgent("instar-compute-docker/" + version),
	}
	c, err := client.New(options...)
	if err != nil {
		return nil, sdk.InvalidConfig("endpoint", "%w", err)
	}
	return c, nil
}

// isSame reports whether two configurations use the same connection to the engine.
func (e *endpoint) isSame(other endpoint) bool { return e.url == other.url && e.files == other.files }

// allowsNetwork reports whether a service may use the network.
func (c targetConfig) allowsNetwork(name string) bool {
	if c.AllowedNetworks == nil {
		return name != networkHost
	}
	return slices.Contains(c.AllowedNetworks, name)
}

// allowsCapability reports whether a service may add the capability.
func (c targetConfig) allowsCapability(name capability) bool {
	return engineCapabilities[name] || slices.Contains(c.AllowedCapabilities, name)
}
