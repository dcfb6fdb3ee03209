package prometheus

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/api"
	v1 "github.com/prometheus/client_golang/api/prometheus/v1"
	"github.com/prometheus/common/config"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/textfile"
)

var targetSchema = sdk.Schema{
	{
		Name: "url", Type: cty.String, Required: true,
		Doc: "URL of the server (example: https://prometheus.example:9090), with the path in front of /api/v1 if " +
			"there is one.",
	},
	{
		Name: "ca_file", Type: cty.String,
		Doc: "PEM file of the CAs for the server's certificate. Default: the CAs of the machine.",
	},
	{Name: "token_file", Type: cty.String, Doc: "File with a bearer token."},
	{Name: "username", Type: cty.String, Doc: "User for basic authentication."},
	{Name: "password_file", Type: cty.String, Doc: "File with the user's password."},
	{
		Name: "headers", Type: cty.Map(cty.String),
		Doc: "Additional request headers, such as X-Scope-OrgID for a tenant. Do not put secrets here.",
	},
}

// target is the decoded configuration.
type target struct {
	URL          string            `json:"url"`
	CAFile       string            `json:"ca_file"`
	TokenFile    string            `json:"token_file"`
	Username     string            `json:"username"`
	PasswordFile string            `json:"password_file"`
	Headers      map[string]string `json:"headers"`
}

func decodeTarget(config json.RawMessage) (target, error) {
	var t target
	if err := sdk.Decode(targetSchema, config, &t); err != nil {
		return t, err
	}
	if err := t.check(); err != nil {
		return t, err
	}
	return t, nil
}

func (t *target) check() error {
	parsed, err := url.Parse(t.URL)
	switch {
	case err != nil || (parsed.Scheme != "http" && parsed.Scheme != "https") || parsed.Host == "":
		return sdk.InvalidConfig("url", "%q is not a valid URL (example: https://prometheus.example:9090)", t.URL)
	case parsed.User != nil:
		return sdk.InvalidConfig("url", "the URL must not contain a password: use username and password_file")
	case parsed.RawQuery != "" || parsed.Fragment != "":
		return sdk.InvalidConfig("url", "the URL must not have a query or a fragment")
	case strings.HasSuffix(strings.TrimSuffix(parsed.Path, "/"), "/api/v1"):
		return sdk.InvalidConfig("url", "leave out /api/v1: the driver adds it")
	case (t.Username == "") != (t.PasswordFile == ""):
		return sdk.InvalidConfig("username", "username and password_file belong together")
	case t.TokenFile != "" && t.Username != "":
		return sdk.InvalidConfig("token_file", "a request has a token or a password, not both")
	case parsed.Scheme == "http" && t.CAFile != "":
		return sdk.InvalidConfig("ca_file", "a server at http:// has no certificate")
	}
	for _, name := range slices.Sorted(maps.Keys(t.Headers)) {
		if slices.Contains([]string{"Authorization", "Cookie", "Proxy-Authorization"}, http.CanonicalHeaderKey(name)) {
			return sdk.InvalidConfig("headers", "%s is a secret: use token_file, or username and password_file", name)
		}
	}
	for _, file := range []struct{ attribute, path string }{
		{"ca_file", t.CAFile}, {"token_file", t.TokenFile}, {"password_file", t.PasswordFile},
	} {
		if file.path == "" {
			continue
		}
		if _, err := os.ReadFile(file.path); err != nil {
			return sdk.InvalidConfig(file.attribute, "%w", err)
		}
	}
	return nil
}

// files reads the CAs, the token and the password for each request, also with a byte order mark or in UTF-16.
type files struct{}

// Fetch implements config.SecretManager.
func (files) Fetch(_ context.Context, path string) (string, error) {
	data, err := os.ReadFile(path)
	if text, err := textfile.Decode(data); err == nil { // otherwise it is a password in another encoding
		data = text
	}
	return strings.TrimSpace(string(data)), err
}

// client returns a client of the server. It reads the files of the target again when they change.
func (t *target) client() (v1.API, error) {
	with := config.HTTPClientConfig{EnableHTTP2: true, TLSConfig: config.TLSConfig{CARef: t.CAFile}}
	if t.TokenFile != "" {
		with.Authorization = &config.Authorization{Type: "Bearer", CredentialsRef: t.TokenFile}
	}
	if t.Username != "" {
		with.BasicAuth = &config.BasicAuth{Username: t.Username, PasswordRef: t.PasswordFile}
	}
	transport, err := config.NewRoundTripperFromConfig(with, "instar",
		config.WithUserAgent("instar"), config.WithIdleConnTimeout(time.Minute), config.WithSecretManager(files{}))
	if err != nil {
		return nil, sdk.InvalidConfig("ca_file", "%w", err) // check has validated everything else
	}
	client, err := api.NewClient(api.Config{Address: t.URL, Client: &http.Client{
		Transport: &limitedTransport{next: transport, headers: t.Headers},
		// Do not follow redirects: the credentials are only for this server.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}})
	if err != nil {
		return nil, sdk.InvalidConfig("url", "%w", err)
	}
	return v1.NewAPI(client), nil
}

// maxAnswer is the largest size of an answer, in bytes.
const maxAnswer = 64 << 20

// limitedTransport adds headers to requests, and limits the size of answers.
type limitedTransport struct {
	next    http.RoundTripper
	headers map[string]string
}

// RoundTrip implements http.RoundTripper.
func (b *limitedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	for name, value := range b.headers {
		req.Header.Set(name, value)
	}
	resp, err := b.next.RoundTrip(req)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxAnswer)
	}
	return resp, err
}

// CloseIdleConnections closes the idle connections of next. http.Client calls it.
func (b *limitedTransport) CloseIdleConnections() {
	if c, ok := b.next.(interface{ CloseIdleConnections() }); ok {
		c.CloseIdleConnections()
	}
}
