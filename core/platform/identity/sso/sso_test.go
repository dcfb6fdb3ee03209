package sso_test

import (
	"crypto/rand"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/oauth2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity/sso"
	"github.com/instarhq/instar/core/platform/identity/sso/ssotest"
)

type claims = ssotest.Claims

func failOn(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start runs a provider with a private CA, and returns a client of it.
func start(t *testing.T, change func(*sso.Config)) (*ssotest.Provider, *sso.Provider) {
	t.Helper()
	server := ssotest.Start(t, httptest.NewTLSServer)
	config := sso.Config{
		Issuer: server.URL, ClientID: ssotest.ClientID, ClientSecretFile: server.SecretFile,
		Root:      filepath.Join(t.TempDir(), "root.pem"),
		UserClaim: "email", GroupsClaim: "groups",
		Grants: []sso.Grant{
			{Role: core.AccessAdmin, Users: []string{"Key@example.com"}},
			{Role: core.AccessOperator, Groups: []string{"ops"}},
			{Role: core.AccessDeployer, Groups: []string{"shop"}, Services: []string{"shop"}},
			{Role: core.AccessDeployer, Groups: []string{"web"}, Services: []string{"web-*"}},
			{
				Role: core.AccessDeployer, Groups: []string{"lab"}, Services: []string{"lab"},
				Permissions: []core.Permission{core.PermissionSessions},
			},
		},
	}
	failOn(t, os.WriteFile(config.Root,
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	if change != nil {
		change(&config)
	}
	p, err := sso.New(config)
	failOn(t, err)
	return server, p
}

// visit does what a browser does, and returns the code.
func visit(t *testing.T, server *ssotest.Provider, p *sso.Provider) sso.Code {
	t.Helper()
	page, err := p.AuthorizationURL(t.Context())
	failOn(t, err)
	code := sso.Code{Verifier: oauth2.GenerateVerifier(), Nonce: rand.Text(), RedirectURI: "http://localhost/back"}
	browser := server.Client()
	browser.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	response, err := browser.Get(page + "&" + url.Values{
		"redirect_uri": {code.RedirectURI}, "nonce": {code.Nonce},
		"code_challenge": {oauth2.S256ChallengeFromVerifier(code.Verifier)}, "code_challenge_method": {"S256"},
	}.Encode())
	failOn(t, err)
	failOn(t, response.Body.Close())
	back, err := response.Location()
	failOn(t, err)
	code.Code = back.Query().Get("code")
	return code
}

func TestIdentify(t *testing.T) {
	const user, operator = "user@example.com", "sso:user@example.com operator [] []"
	groupsIn := func(claim string) func(*sso.Config) { return func(c *sso.Config) { c.GroupsClaim = claim } }
	for name, c := range map[string]struct {
		id, info     claims
		suffix       string
		forged       bool
		config       func(*sso.Config)
		want, denied string
	}{
		"the first role counts": {id: claims{"email": user, "groups": []string{"shop", "ops"}}, want: operator},
		"two teams": {
			id: claims{"email": user, "groups": []string{"web", "shop"}}, want: "sso:" + user + " deployer [shop web-*] []",
		},
		"permissions do not spread": {
			id: claims{"email": user, "groups": []string{"lab", "shop"}}, want: "sso:" + user + " deployer [shop] []",
		},
		"a user without groups":   {id: claims{"email": "kEY@example.com"}, want: "sso:key@example.com admin [] []"},
		"one group as a string":   {id: claims{"email": user, "groups": "ops"}, want: operator},
		"lists in a list":         {id: claims{"email": user, "groups": [][]string{{"x", "ops"}}}, want: operator},
		"groups only in UserInfo": {id: claims{"email": user}, info: claims{"groups": []string{"ops"}}, want: operator},
		"UserInfo has other groups": {
			id: claims{"groups": "ops"}, info: claims{"email": user, "groups": []string{`["ops"]`}}, want: operator,
		},
		"a nested claim": {
			id: claims{"email": user, "realm": claims{"roles": "ops"}}, config: groupsIn("realm.roles"), want: operator,
		},
		"a claim with dots": {
			id: claims{"email": user, "https://example.com/g": "ops"}, config: groupsIn("https://example.com/g"), want: operator,
		},
		"verified as a string":     {id: claims{"email": user, "email_verified": "true", "groups": "ops"}, want: operator},
		"the provider has a slash": {id: claims{"email": user, "groups": "ops"}, suffix: "/", want: operator},
		"the operator typed a slash": {
			id: claims{"email": user, "groups": "ops"}, config: func(c *sso.Config) { c.Issuer += "/" }, want: operator,
		},

		"a Kelvin sign for a K": {id: claims{"email": "\u212aey@example.com"}, denied: "has no role"},
		"an unverified address": {
			id: claims{"email": "key@example.com", "email_verified": false}, denied: "has not verified",
		},
		"other groups": {
			id: claims{"email": user, "groups": []string{"ops,sales"}}, denied: `the groups ["ops,sales"]`,
		},
		"no groups": {id: claims{"email": user}, denied: `no groups in the claim "groups"`},
		"too many groups": {
			id:     claims{"email": user, "_claim_names": claims{"groups": "a"}, "_claim_sources": claims{"a": claims{}}},
			denied: "too many groups",
		},
		"no name":                {id: claims{"groups": "ops"}, denied: `no name in the claim "email"`},
		"a name with two lines":  {id: claims{"email": "a\nb", "groups": "ops"}, denied: "not a valid user name"},
		"another client's token": {id: claims{"aud": "wiki"}, denied: "audience"},
		"an expired token":       {id: claims{"exp": 1}, denied: "sent an expired token"},
		"another nonce":          {id: claims{"nonce": "x"}, denied: "another sign-in"},
		"an unknown key":         {forged: true, denied: "signature"},
		"another user's UserInfo": {
			id: claims{"email": user}, info: claims{"sub": "2", "groups": "ops"}, denied: "another user",
		},
		"no client secret": {config: func(c *sso.Config) { c.ClientSecretFile = "" }, denied: "invalid_client"},
	} {
		t.Run(name, func(t *testing.T) {
			server, p := start(t, c.config)
			server.Set(ssotest.Behavior{IDToken: c.id, UserInfo: c.info, Suffix: c.suffix, Forged: c.forged})
			caller, err := p.Identify(t.Context(), visit(t, server, p))
			if c.denied != "" {
				if core.CodeOf(err) != core.CodeDenied || !strings.Contains(err.Error(), c.denied) {
					t.Fatalf("got %+v, %v; want a refusal with %q", caller, err, c.denied)
				}
				return
			}
			failOn(t, err)
			if got := fmt.Sprintf("%s %s %v %v",
				caller.Principal, caller.Role, caller.Services, caller.Permissions); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestProviderIsDownAtFirst(t *testing.T) {
	server, p := start(t, nil)
	server.Set(ssotest.Behavior{Down: true})
	if _, err := p.AuthorizationURL(t.Context()); core.CodeOf(err) != core.CodeUnavailable {
		t.Fatalf("got %v", err)
	}
	server.Set(ssotest.Behavior{IDToken: claims{"email": "key@example.com"}})
	_, err := p.Identify(t.Context(), visit(t, server, p))
	failOn(t, err)
}

func TestProviderIsVerified(t *testing.T) {
	_, p := start(t, func(c *sso.Config) { c.Root = "" })
	if _, err := p.AuthorizationURL(t.Context()); err == nil || !strings.Contains(err.Error(), "unknown authority") {
		t.Errorf("without the CA: %v", err)
	}
	server, p := start(t, nil)
	server.Set(ssotest.Behavior{Suffix: "/other"})
	if _, err := p.AuthorizationURL(t.Context()); err == nil || !strings.Contains(err.Error(), server.URL+"/other") {
		t.Errorf("with another issuer: %v", err)
	}
}
