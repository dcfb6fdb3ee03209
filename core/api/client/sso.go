package client

import (
	"context"
	"net/http"
)

// SingleSignOn says where users sign in with the identity provider of the cluster.
type SingleSignOn struct {
	Enabled bool `json:"enabled"`
	// AuthorizationURL still needs redirect_uri, state, nonce, code_challenge and code_challenge_method.
	AuthorizationURL string `json:"authorization_url,omitempty"`
}

// SingleSignOn returns where users sign in. It needs no token.
func (c *Client) SingleSignOn(ctx context.Context) (SingleSignOn, error) {
	return get[SingleSignOn](ctx, c, "/v1/sso", nil)
}

// SignInCode is the authorization code of the identity provider, with the values for which it was requested.
type SignInCode struct {
	Code        string `json:"code"`
	Verifier    string `json:"verifier"` // of PKCE
	Nonce       string `json:"nonce"`
	RedirectURI string `json:"redirect_uri"`
}

// SignedIn has the new token of a user.
type SignedIn struct {
	Token  Token  `json:"token"`
	Secret string `json:"secret"` // for Options.Token
}

// SignIn exchanges a code for a token.
func (c *Client) SignIn(ctx context.Context, code SignInCode) (SignedIn, error) {
	var out SignedIn
	err := c.do(ctx, call{method: http.MethodPost, path: "/v1/sso/token", body: code}, &out)
	return out, err
}
