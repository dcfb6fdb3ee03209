package server

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/platform/identity/sso"
	"github.com/instarhq/instar/core/platform/identity/token"
	"github.com/instarhq/instar/core/state"
)

const (
	ssoPath    = "/v1/sso"
	signInPath = "/v1/sso/token"
	// maxSignIn is the maximum size in bytes of a sign-in, which anonymous clients can send.
	maxSignIn = 16 << 10
)

// IdentityProvider identifies users for single sign-on.
type IdentityProvider interface {
	AuthorizationURL(ctx context.Context) (string, error)
	Identify(ctx context.Context, code sso.Code) (identity.Caller, error)
	Lifetime() time.Duration
}

// SingleSignOn tells a client where users sign in.
type SingleSignOn struct {
	Enabled          bool   `json:"enabled"`
	AuthorizationURL string `json:"authorization_url,omitempty" doc:"Add redirect_uri, state, nonce, code_challenge and code_challenge_method"`
}

// SignedIn has the API token of a user who has signed in.
type SignedIn struct {
	Token  TokenView `json:"token"`
	Secret string    `json:"secret" doc:"The token; only this answer has it"`
}

func (s *server) registerSingleSignOn(api huma.API) {
	huma.Register(api, op(http.MethodGet, ssoPath, "show-sso", "Where users sign in with the identity provider"),
		func(ctx context.Context, _ *struct{}) (*output[SingleSignOn], error) {
			if s.SSO == nil {
				return &output[SingleSignOn]{}, nil
			}
			page, err := s.SSO.AuthorizationURL(ctx)
			return &output[SingleSignOn]{Body: SingleSignOn{Enabled: true, AuthorizationURL: page}}, s.problem(ctx, err)
		})
	huma.Register(api, op(http.MethodPost, signInPath, "sign-in", "Exchange a code of the identity provider for a token"),
		func(ctx context.Context, in *struct{ Body sso.Code }) (*output[SignedIn], error) {
			out, err := s.signIn(ctx, in.Body)
			return &output[SignedIn]{Body: out}, s.problem(ctx, err)
		})
}

// signIn creates an ordinary token, so later requests do not depend on the provider.
func (s *server) signIn(ctx context.Context, code sso.Code) (SignedIn, error) {
	if s.SSO == nil {
		return SignedIn{}, core.Errorf(core.CodeUnsupported, "node %q has no identity provider", s.Node).
			WithHint("add the sso block to the configuration of every voter")
	}
	user, err := s.SSO.Identify(ctx, code)
	if err != nil {
		return SignedIn{}, err
	}
	made, err := token.NewAPI()
	if err != nil {
		return SignedIn{}, err
	}
	now := s.Now().UTC().Truncate(time.Second)
	t := core.Token{
		Format: core.Format, ID: made.ID, Principal: user.Principal, Role: user.Role, Services: user.Services, Permissions: user.Permissions,
		Secret: made.Secret.Digest(), Created: now, CreatedBy: user.Principal, Expires: now.Add(s.SSO.Lifetime()), LimitReads: user.LimitReads,
	}
	_, err = s.State.Update(ctx, core.Meta{Principal: user.Principal, Verb: "token.create", Reason: "single sign-on"}, func(tx *state.Tx) error {
		for id, old := range state.Tokens.All(tx) {
			if old.Principal == t.Principal && old.Expires.Before(now) {
				state.Tokens.Delete(tx, id)
			}
		}
		return putToken(tx, &t)
	})
	if err != nil {
		return SignedIn{}, err
	}
	return SignedIn{Token: tokenView(t), Secret: made.Text()}, nil
}
