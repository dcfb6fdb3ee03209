// Package ssotest is an OpenID Connect provider for tests. It signs in one user without asking, and checks what the
// standards require of a client: its secret, the redirect URI, PKCE, and that a code is used once.
package ssotest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"golang.org/x/oauth2"
)

// ClientID is the id of the only client.
const ClientID = "instar"

// Claims is a JSON object.
type Claims map[string]any

// Behavior is what the provider answers.
type Behavior struct {
	IDToken  Claims // in addition to the standard claims, or instead of them
	UserInfo Claims
	Refusal  string // the error of the sign-in page; empty: none
	Suffix   string // of the issuer's name
	Down     bool
	Forged   bool // tokens are signed with a key that is not published
}

// Provider is a running provider.
type Provider struct {
	*httptest.Server
	SecretFile string

	t        testing.TB
	secret   string
	mu       sync.Mutex
	behavior Behavior
	codes    map[string]url.Values // the parameters of the sign-in page
	keys     oidctest.Server
}

// Start runs a provider until the end of the test. serve is httptest.NewServer or httptest.NewTLSServer. The user is
// user@example.com in the group ops.
func Start(t testing.TB, serve func(http.Handler) *httptest.Server) *Provider {
	t.Helper()
	p := &Provider{
		t: t, secret: rand.Text(), SecretFile: filepath.Join(t.TempDir(), "secret"), codes: map[string]url.Values{},
	}
	p.behavior.IDToken = Claims{"email": "user@example.com", "groups": []string{"ops"}}
	if err := os.WriteFile(p.SecretFile, []byte("\ufeff"+p.secret+"\r\n"), 0o600); err != nil { // as Windows saves it
		t.Fatal(err)
	}
	p.Server = serve(http.HandlerFunc(p.answer))
	t.Cleanup(p.Close)
	return p
}

// Block returns the sso block of a node's configuration, in which the group ops has a role.
func (p *Provider) Block(role string) string {
	return fmt.Sprintf(
		"sso {\n  issuer = %q\n  client_id = %q\n  client_secret_file = %q\n  role %q {\n    groups = [\"ops\"]\n  }\n}\n",
		p.URL, ClientID, p.SecretFile, role)
}

// Set replaces the behavior.
func (p *Provider) Set(behavior Behavior) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.behavior = behavior
}

func (p *Provider) answer(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.behavior.Down {
		http.Error(w, "maintenance", http.StatusServiceUnavailable)
		return
	}
	base := "http://" + r.Host
	if r.TLS != nil {
		base = "https://" + r.Host
	}
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		reply(w, http.StatusOK, Claims{
			"issuer": base + p.behavior.Suffix, "authorization_endpoint": base + "/auth?tenant=1",
			"token_endpoint":    base + "/token",
			"userinfo_endpoint": base + "/userinfo", "jwks_uri": base + "/keys",
			"id_token_signing_alg_values_supported": []string{oidc.ES256},
		})
	case "/auth":
		p.signIn(w, r)
	case "/token":
		p.redeem(w, r, base+p.behavior.Suffix)
	case "/userinfo":
		claims := Claims{"sub": "1"}
		maps.Copy(claims, p.behavior.UserInfo)
		reply(w, http.StatusOK, claims)
	default:
		p.keys.ServeHTTP(w, r)
	}
}

func (p *Provider) signIn(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	for name, want := range map[string]string{
		"tenant": "1", "client_id": ClientID, "response_type": "code", "code_challenge_method": "S256",
	} {
		if query.Get(name) != want {
			http.Error(w, name+" must be "+want, http.StatusBadRequest)
			return
		}
	}
	back := url.Values{"state": {query.Get("state")}}
	if p.behavior.Refusal != "" {
		back.Set("error", "access_denied")
		back.Set("error_description", p.behavior.Refusal)
	} else {
		back.Set("code", rand.Text())
		p.codes[back.Get("code")] = query
	}
	http.Redirect(w, r, query.Get("redirect_uri")+"?"+back.Encode(), http.StatusFound)
}

func (p *Provider) redeem(w http.ResponseWriter, r *http.Request, issuer string) {
	if _, secret, _ := r.BasicAuth(); secret != p.secret && r.FormValue("client_secret") != p.secret {
		reply(w, http.StatusUnauthorized, Claims{"error": "invalid_client"})
		return
	}
	asked := p.codes[r.FormValue("code")]
	delete(p.codes, r.FormValue("code"))
	if asked.Get("redirect_uri") != r.FormValue("redirect_uri") ||
		asked.Get("code_challenge") != oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")) {
		reply(w, http.StatusBadRequest, Claims{"error": "invalid_grant"})
		return
	}
	claims := Claims{
		"iss": issuer, "aud": ClientID, "sub": "1", "exp": time.Now().Add(time.Hour).Unix(), "nonce": asked.Get("nonce"),
	}
	maps.Copy(claims, p.behavior.IDToken)
	token, err := p.sign(claims)
	if err != nil {
		p.t.Error(err)
	}
	reply(w, http.StatusOK, Claims{"access_token": rand.Text(), "token_type": "Bearer", "id_token": token})
}

// sign uses a new key for each token, so every sign-in is also a rotation of keys.
func (p *Provider) sign(claims Claims) (string, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}
	id := rand.Text()
	if !p.behavior.Forged {
		p.keys.PublicKeys = append(p.keys.PublicKeys, oidctest.PublicKey{
			PublicKey: key.Public(), KeyID: id, Algorithm: oidc.ES256,
		})
	}
	text, err := json.Marshal(claims)
	return oidctest.SignIDToken(key, id, oidc.ES256, string(text)), err
}

func reply(w http.ResponseWriter, status int, body Claims) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has disconnected
}
