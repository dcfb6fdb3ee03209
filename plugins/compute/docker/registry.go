package docker

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/distribution/reference"
	engineregistry "github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/system"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/net/http/httpproxy"
	"oras.land/oras-go/v2/registry/remote/auth"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/registry"
)

// certificatesDir has the engine's certificates for registries, in a directory for each registry.
const certificatesDir = "/etc/docker/certs.d"

// registryAccess has the engine's settings for connections to registries. The driver uses the same when it connects to
// a registry itself.
type registryAccess struct {
	platform ocispec.Platform // of the engine's machine
	insecure engineregistry.ServiceConfig
	proxy    httpproxy.Config
}

func registryAccessOf(info *system.Info, platform ocispec.Platform) registryAccess {
	r := registryAccess{platform: platform}
	if info.RegistryConfig != nil {
		r.insecure = *info.RegistryConfig
	}
	// The engine does not show a proxy's password. Then use the driver's own environment.
	if strings.Contains(info.HTTPProxy+info.HTTPSProxy, "xxxxx") || info.HTTPProxy+info.HTTPSProxy == "" {
		r.proxy = *httpproxy.FromEnvironment()
	} else {
		r.proxy = httpproxy.Config{HTTPProxy: info.HTTPProxy, HTTPSProxy: info.HTTPSProxy, NoProxy: info.NoProxy}
	}
	return r
}

// isInsecure reports whether the engine accepts a registry without a valid certificate. Its settings have the
// registry's name, or a network with one of its addresses.
func (r *registryAccess) isInsecure(ctx context.Context, host string) bool {
	if known, is := r.insecure.IndexConfigs[host]; is {
		return !known.Secure
	}
	name, _, err := net.SplitHostPort(host)
	if err != nil {
		name = host
	}
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
	if err != nil {
		return false
	}
	for _, address := range addresses {
		for _, network := range r.insecure.InsecureRegistryCIDRs {
			if network.Contains(address.Unmap()) {
				return true
			}
		}
	}
	return false
}

// repository returns a client of an image's repository, with the same credentials as the engine, and the platform of
// the engine. The caller sets only o.Once.
func (t *target) repository(
	ctx context.Context, ref reference.Named, o registry.Options,
) (*registry.Repository, ocispec.Platform, error) {
	info, err := t.currentEngineInfo(ctx)
	if err != nil {
		return nil, ocispec.Platform{}, err
	}
	reach, host := info.registries, reference.Domain(ref)
	if address, err := netip.ParseAddrPort(host); err == nil && address.Addr().IsLoopback() &&
		t.engine.currentEndpoint().files != (tlsFiles{}) {
		return nil, reach.platform, sdk.Unavailable(retryAfter,
			"%s is a loopback address of the engine's machine, which this node cannot reach", host)
	}
	credential, err := t.credentialFor(ctx, ref)
	if err != nil {
		return nil, reach.platform, err
	}
	trust, err := t.trustIn(host)
	if err != nil {
		return nil, reach.platform, err
	}
	isPlain := false
	if reach.isInsecure(ctx, host) {
		trust.InsecureSkipVerify = true //nolint:gosec // the engine has the same setting
		isPlain = !speaksTLS(ctx, host, trust)
	}
	proxy := reach.proxy.ProxyFunc()
	o.Transport = &http.Transport{
		TLSClientConfig: trust, TLSHandshakeTimeout: 10 * time.Second, IdleConnTimeout: 10 * time.Second,
		ForceAttemptHTTP2: true,
		DialContext:       (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
		Proxy:             func(r *http.Request) (*url.URL, error) { return proxy(r.URL) },
	}
	if mirror, ok := ref.(mirrored); ok {
		isPlain, o.Transport = mirror.at.Scheme == "http", mirrorTransport{mirror.at, o.Transport}
	}
	o.LoginHint = loginHint
	o.Credential = auth.StaticCredential(host, auth.Credential{
		Username: credential.Username, Password: credential.Password, RefreshToken: credential.Token,
	})

	repository, err := registry.Open(reference.TrimNamed(ref).Name(), o)
	if err != nil {
		return nil, reach.platform, err
	}
	repository.PlainHTTP = isPlain
	return repository, reach.platform, nil
}

// speaksTLS reports whether an insecure registry supports TLS. Otherwise the driver uses plain HTTP, like the engine.
func speaksTLS(ctx context.Context, host string, config *tls.Config) bool {
	address := host
	if _, _, err := net.SplitHostPort(host); err != nil {
		address = net.JoinHostPort(host, "443")
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	_ = conn.Close() // nothing was sent
	return true
}

// trustIn returns the TLS configuration for a registry, with the certificates of an engine on this machine.
func (t *target) trustIn(host string) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if t.engine.currentEndpoint().files != (tlsFiles{}) {
		return config, nil
	}
	files, _ := filepath.Glob(filepath.Join(certificatesDir, host, "*")) // the pattern is a valid one
	for _, file := range files {
		switch filepath.Ext(file) {
		case ".crt":
			if config.RootCAs == nil {
				var err error
				config.RootCAs, err = x509.SystemCertPool()
				if err != nil {
					return nil, sdk.Unavailable(retryAfter, "%w", err)
				}
			}
			pem, err := os.ReadFile(file)
			if err != nil {
				return nil, sdk.Unavailable(retryAfter, "%w", err)
			}
			config.RootCAs.AppendCertsFromPEM(pem)
		case ".cert":
			pair, err := tls.LoadX509KeyPair(file, strings.TrimSuffix(file, ".cert")+".key")
			if err != nil {
				return nil, sdk.Unavailable(retryAfter, "%s: %w", file, err)
			}
			config.Certificates = append(config.Certificates, pair)
		}
	}
	return config, nil
}
