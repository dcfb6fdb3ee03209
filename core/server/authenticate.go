package server

import (
	"context"
	"crypto/x509"
	"net/http"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/platform/identity/sso"
	"github.com/instarhq/instar/core/platform/identity/token"
	"github.com/instarhq/instar/core/platform/ratelimit"
	"github.com/instarhq/instar/core/state"
)

// authenticate identifies the caller. An invalid token or certificate is an error, also where none is required.
func (s *server) authenticate(r *http.Request) (identity.Caller, error) {
	anonymous := identity.Caller{Principal: identity.Anonymous}
	if sent := r.Header.Values("Authorization"); len(sent) > 0 {
		scheme, text, _ := strings.Cut(sent[0], " ")
		if len(sent) > 1 || !strings.EqualFold(scheme, "Bearer") {
			return anonymous, core.Errorf(core.CodeDenied, "the Authorization header must have one bearer token").
				WithHint("Authorization: Bearer instar_…")
		}
		return s.bearer(text)
	}
	if c := identity.CallerOf(r.Context()); c.Role != "" || c.Principal != identity.Anonymous {
		return c, nil
	}
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		return s.certificate(r.TLS.PeerCertificates[0])
	}
	return anonymous, nil
}

// newTokenTimeout is how long a request waits for a token that this node may not have received yet.
const newTokenTimeout = 2 * time.Second

// awaitNewTokens waits until this node has the tokens that other nodes have just issued. That asks the leader for a
// caller who is not identified, so it is limited for each source.
func (s *server) awaitNewTokens(r *http.Request) {
	if s.CatchUp == nil {
		return
	}
	if wait, _ := s.catchUps.Count(ratelimit.SourceOf(r.RemoteAddr)); wait > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), newTokenTimeout)
	defer cancel()
	_ = s.CatchUp(ctx) // without a leader, the local state decides
}

// bearer identifies a caller by an API token.
func (s *server) bearer(text string) (identity.Caller, error) {
	anonymous := identity.Caller{Principal: identity.Anonymous}
	if s.State == nil {
		return anonymous, core.Errorf(core.CodeDenied, "node %q has no tokens before it is a member of a cluster", s.setupOf)
	}
	sent, err := token.ParseAPI(text)
	if err != nil {
		e, _ := core.AsError(err)
		return anonymous, core.Errorf(core.CodeDenied, "%s", err.Error()).WithHint("%s", e.Advice())
	}
	stored, known := state.Tokens.Get(s.State.View(), sent.ID)
	if !sent.Secret.Matches(stored.Secret) || !known {
		// the same time and the same answer for a wrong id and a wrong secret
		return anonymous, core.Errorf(core.CodeDenied, "the API token is not known here; it may have been revoked").
			WithHint("is it a token of this cluster? An administrator sees them with: instar token list")
	}
	return s.callerOf(stored, "token")
}

// certificate identifies a caller by a client certificate, which names the Token object with the caller's role.
func (s *server) certificate(leaf *x509.Certificate) (identity.Caller, error) {
	anonymous := identity.Caller{Principal: identity.Anonymous}
	if s.VerifyClient == nil {
		return anonymous, core.Errorf(core.CodeDenied, "this API does not accept client certificates")
	}
	id, err := s.VerifyClient(leaf)
	if err != nil {
		return anonymous, core.Errorf(core.CodeDenied, "client certificate: %w", err)
	}
	stored, known := state.Tokens.Get(s.State.View(), id)
	if !known || stored.Secret != "" {
		return anonymous, core.Errorf(core.CodeDenied, "the client certificate has been revoked").
			WithHint("an administrator can issue another one: %s",
				core.Command("token create", "NAME", "-role", "ROLE", "-certificate"))
	}
	return s.callerOf(stored, "client certificate")
}

// callerOf returns the caller of a Token object, unless the token has expired.
func (s *server) callerOf(t core.Token, what string) (identity.Caller, error) {
	if !t.Expires.IsZero() && !s.Now().Before(t.Expires) {
		hint := core.Hintf("an administrator can issue another one: %s",
			core.Command("token create", "NAME", "-role", string(t.Role)))
		if strings.HasPrefix(t.Principal, sso.Prefix) {
			hint = core.Hintf("sign in again: %s", core.Command("login", "-sso", "ADDRESS"))
		}
		return identity.Caller{Principal: identity.Anonymous}, core.Errorf(core.CodeDenied, "the %s of %s expired on %s",
			what, t.Principal, t.Expires.Format(time.RFC3339)).WithHint("%s", hint)
	}

	// A user of single sign-on needs no warning, and no administrator, to get the next token.
	if s.NoteUse != nil && !t.Expires.IsZero() && !strings.HasPrefix(t.Principal, sso.Prefix) {
		if err := s.NoteUse(t.ID, s.Now()); err != nil {
			s.Logger.Warn("cannot record the use of a token", "principal", t.Principal, "error", err)
		}
	}
	return identity.Caller{
		Principal: t.Principal, Role: t.Role, Services: t.Services, Permissions: t.Permissions, LimitReads: t.LimitReads,
	}, nil
}
