package accessapi

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/platform/identity/sso"
	"github.com/instarhq/instar/core/platform/identity/token"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// maxSignIn is the maximum size in bytes of a sign-in, which anonymous clients can send.
const maxSignIn = 16 << 10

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

// SignIn has the operations of single sign-on. The leader answers both, so that one configuration applies.
type SignIn struct {
	Node     string
	State    *state.State
	Provider IdentityProvider // nil: the configuration has none
	Now      func() time.Time
}

// Routes returns the operations.
func (h SignIn) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "show-sso", Path: "GET /v1/sso",
			Summary: "Where users sign in with the identity provider",
			Roles:   route.Public, Scope: route.NoService, Runs: route.OnLeader,
		}, h.show),
		route.Write(route.Operation{
			ID: "sign-in", Path: "POST /v1/sso/token",
			Summary: "Exchange a code of the identity provider for a token",
			Roles:   route.Public, Scope: route.NoService, Verb: core.VerbTokenCreate, MaxBody: maxSignIn,
			DuringRecovery: true,
		}, h.signIn),
	}
}

func (h SignIn) show(ctx context.Context, _ *struct{}) (SingleSignOn, error) {
	if h.Provider == nil {
		return SingleSignOn{}, nil
	}
	page, err := h.Provider.AuthorizationURL(ctx)
	return SingleSignOn{Enabled: true, AuthorizationURL: page}, err
}

// signIn creates an ordinary token, so later requests do not depend on the provider.
func (h SignIn) signIn(ctx context.Context, meta core.Meta, in *struct{ Body sso.Code }) (SignedIn, error) {
	if h.Provider == nil {
		return SignedIn{}, core.Errorf(core.CodeUnsupported, "node %q has no identity provider", h.Node).
			WithHint("%s", sso.SetupHint)
	}
	user, err := h.Provider.Identify(ctx, in.Body)
	if err != nil {
		return SignedIn{}, err
	}
	made, err := token.NewAPI()
	if err != nil {
		return SignedIn{}, err
	}
	now := h.Now().UTC().Truncate(time.Second)
	t := core.Token{
		Format: core.Format, ID: made.ID, Principal: user.Principal, Role: user.Role, Services: user.Services,
		Permissions: user.Permissions,
		Secret:      made.Secret.Digest(), Created: now, CreatedBy: user.Principal, Expires: now.Add(h.Provider.Lifetime()),
		LimitReads: user.LimitReads,
	}
	meta.Principal, meta.Reason = user.Principal, "single sign-on"
	_, err = h.State.Update(ctx, meta, func(tx *state.Tx) error {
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
