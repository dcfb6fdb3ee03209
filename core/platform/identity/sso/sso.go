// Package sso identifies users through an OpenID Connect provider, and gives them roles by their groups.
//
// It implements the server's half of the authorization code flow with PKCE. The console or the command line client
// sends the user to the provider, and brings back the code. Nothing is stored in between, so each step can reach
// another node.
package sso

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/platform/outbound"
	"github.com/instarhq/instar/sdk/textfile"
)

const (
	// requestTimeout limits each request to the provider.
	requestTimeout = 10 * time.Second
	// maxConnections limits the load that anonymous clients can cause at the provider.
	maxConnections = 4
)

// Config describes the provider and the roles of its users.
type Config struct {
	Issuer           string
	ClientID         string
	ClientSecretFile string   // empty: a public client
	Root             string   // a file with CA certificates in addition to the system's; may be empty
	Scopes           []string // in addition to openid
	UserClaim        string
	GroupsClaim      string
	Lifetime         time.Duration // of the API token that a user gets
	Grants           []Grant
}

// Code is what a client brings back from the provider.
type Code struct {
	Code        string `json:"code" minLength:"1" maxLength:"8192"`
	Verifier    string `json:"verifier" minLength:"43" maxLength:"128" doc:"The code verifier of PKCE"`
	Nonce       string `json:"nonce" minLength:"16" maxLength:"256"`
	RedirectURI string `json:"redirect_uri" maxLength:"2048"`
}

// Provider is the client of one identity provider. Safe for concurrent use.
type Provider struct {
	config     Config
	http       *http.Client
	discovered atomic.Pointer[oidc.Provider]
}

// New reads the files of a configuration. It does not call the provider, so a node can start while that is down.
func New(config Config) (*Provider, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxConnsPerHost = maxConnections
	if config.Root != "" {
		roots, err := readRoots(config.Root)
		if err != nil {
			return nil, fmt.Errorf("sso: root: %w", err)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	p := &Provider{config: config, http: &http.Client{Transport: transport, Timeout: requestTimeout}}
	if _, err := p.readSecret(); err != nil {
		return nil, err
	}
	return p, nil
}

func readRoots(path string) (*x509.CertPool, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		return nil, err
	}
	if !roots.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s has no certificate in PEM", path)
	}
	return roots, nil
}

// readSecret reads the client secret at each sign-in, so that a new one needs no restart.
func (p *Provider) readSecret() (string, error) {
	if p.config.ClientSecretFile == "" {
		return "", nil
	}
	text, err := textfile.Read(p.config.ClientSecretFile)
	if err != nil {
		return "", fmt.Errorf("sso: client_secret_file: %w", err)
	}
	return strings.TrimSpace(string(text)), nil
}

// Lifetime returns how long a sign-in is valid.
func (p *Provider) Lifetime() time.Duration { return p.config.Lifetime }

// discover reads the endpoints of the provider, once.
func (p *Provider) discover(ctx context.Context) (*oidc.Provider, error) {
	if known := p.discovered.Load(); known != nil {
		return known, nil
	}
	ctx = oidc.ClientContext(ctx, p.http)
	found, err := oidc.NewProvider(ctx, p.config.Issuer)
	// The names of some providers end with a slash, and those of others must not.
	if other, ok := errors.AsType[*oidc.IssuerMismatchError](err); ok &&
		strings.TrimSuffix(other.Discovered, "/") == strings.TrimSuffix(other.Provided, "/") {
		found, err = oidc.NewProvider(ctx, other.Discovered)
	}
	if err != nil {
		return nil, core.Errorf(core.CodeUnavailable, "identity provider %s: %w", p.config.Issuer, outbound.Explain(err)).
			WithHint("check issuer and root in the sso block of the leader; tokens work without the provider")
	}
	p.discovered.Store(found)
	return found, nil
}

// AuthorizationURL returns the address of the provider's sign-in page. The client adds redirect_uri, state, nonce and
// the code challenge.
func (p *Provider) AuthorizationURL(ctx context.Context) (string, error) {
	found, err := p.discover(ctx)
	if err != nil {
		return "", err
	}
	scopes := p.config.Scopes
	if !slices.Contains(scopes, oidc.ScopeOpenID) {
		scopes = append([]string{oidc.ScopeOpenID}, scopes...)
	}
	client := oauth2.Config{ClientID: p.config.ClientID, Endpoint: found.Endpoint(), Scopes: scopes}
	return client.AuthCodeURL(""), nil
}

// Identify redeems a code, and returns its user with a role. A user without a role is an error.
func (p *Provider) Identify(ctx context.Context, code Code) (identity.Caller, error) {
	found, err := p.discover(ctx)
	if err != nil {
		return identity.Caller{}, err
	}
	secret, err := p.readSecret()
	if err != nil {
		return identity.Caller{}, err
	}
	ctx = oidc.ClientContext(ctx, p.http)
	client := oauth2.Config{
		ClientID: p.config.ClientID, ClientSecret: secret, Endpoint: found.Endpoint(), RedirectURL: code.RedirectURI,
	}
	if secret == "" {
		client.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	tokens, err := client.Exchange(ctx, code.Code, oauth2.VerifierOption(code.Verifier))
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok && refusal.ErrorCode != "" {
		return identity.Caller{}, core.Errorf(core.CodeDenied, "the identity provider refused the sign-in: %w", err).
			WithHint("sign in again; if that fails too, check client_id and client_secret_file in the sso block")
	}
	if err != nil {
		return identity.Caller{}, core.Errorf(core.CodeUnavailable, "identity provider %s: %w", p.config.Issuer, err)
	}
	user, err := p.verify(ctx, found, tokens, code.Nonce)
	if _, isExpired := errors.AsType[*oidc.TokenExpiredError](err); isExpired {
		return identity.Caller{}, core.Errorf(core.CodeDenied, "the identity provider has sent an expired token: %w", err).
			WithHint("compare the clocks of the provider and of the leader, where it is %s",
				time.Now().UTC().Format(time.RFC3339))
	}
	if err != nil {
		return identity.Caller{}, core.Errorf(core.CodeDenied, "the answer of the identity provider is not valid: %w", err)
	}
	return p.config.authorize(user)
}

// verify checks the ID token, and returns its claims. If the name or the groups are missing, it adds the claims of the
// UserInfo endpoint: providers differ in where they put them.
func (p *Provider) verify(
	ctx context.Context, found *oidc.Provider, tokens *oauth2.Token, nonce string,
) (claims, error) {
	raw, _ := tokens.Extra("id_token").(string)
	id, err := found.Verifier(&oidc.Config{ClientID: p.config.ClientID}).Verify(ctx, raw)
	if err != nil {
		return nil, err
	}
	if id.Nonce != nonce {
		return nil, errors.New("the ID token belongs to another sign-in")
	}
	var user claims
	if err := id.Claims(&user); err != nil {
		return nil, err
	}
	isComplete := user.find(p.config.UserClaim) != nil && (user.find(p.config.GroupsClaim) != nil || !p.config.hasGroups())
	if isComplete || found.UserInfoEndpoint() == "" {
		return user, nil
	}
	info, err := found.UserInfo(ctx, oauth2.StaticTokenSource(tokens))
	if err != nil {
		return nil, fmt.Errorf("UserInfo: %w", err)
	}
	if info.Subject != id.Subject {
		return nil, errors.New("UserInfo describes another user than the ID token")
	}
	err = errors.Join(info.Claims(&user), id.Claims(&user)) // in this order: the ID token takes precedence
	return user, err
}
