package server

import (
	"cmp"
	"context"
	"crypto/x509"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/platform/identity/sso"
	"github.com/instarhq/instar/core/platform/identity/token"
	"github.com/instarhq/instar/core/platform/ratelimit"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// The limit of refused requests from one source that are answered and logged in full.
const (
	refusalBurst      = 20
	refusalsPerSecond = 1
)

// request describes a request for the checks of access, and for refusals.
type request struct {
	source    string // of the limit of refusals
	operation string // its id, or the pattern of a handler outside the OpenAPI document
	state     *state.State
}

type requestKey struct{}

func requestOf(ctx context.Context) request {
	r, _ := ctx.Value(requestKey{}).(request)
	return r
}

// access wraps all handlers: it identifies the caller, and refuses the request unless the table of roles allows it. The listener may have
// put a caller into the request's context; a token takes precedence.
func (s *server) access(mux *http.ServeMux, next http.Handler, operations map[string]string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, pattern := mux.Handler(r)
		w, answered := s.observeAnswer(w, cmp.Or(operations[pattern], "unknown"))
		defer answered()
		if pattern == "/" || strings.HasPrefix(pattern, "GET /openapi") {
			mux.ServeHTTP(w, r) // unknown paths, and the public document
			return
		}
		operation, ok := operations[pattern]
		if !ok {
			operation = pattern
		}
		caller, err := s.authenticate(r)
		info := request{source: ratelimit.SourceOf(r.RemoteAddr), operation: operation, state: s.State}
		if strings.HasPrefix(caller.Principal, "local:") || caller.Via != "" {
			info.source = caller.Principal // a unix socket has no address, and a member's address is not the caller's
		}
		ctx := context.WithValue(identity.WithCaller(r.Context(), caller), requestKey{}, info)
		ctx = route.WithRequest(ctx, &route.Request{Operation: route.Operation{ID: operation}, Table: s.table, State: s.State, History: s.Store, Logger: s.log})
		if rule := rules[operation]; err == nil || !rule.public {
			if err == nil {
				err = checkRole(caller, operation, rule)
			}
			if err == nil {
				err = checkPastAccess(caller, r)
			}
			if err != nil {
				if r.ContentLength != 0 && r.ProtoMajor == 1 {
					w.Header().Set("Connection", "close") // otherwise the server would wait for the rest of the body
				}
				s.writeRefusal(ctx, w, err)
				return
			}
		}
		ctx, done := s.endWhenDenied(ctx, r, operation)
		defer done()
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// patterns returns the operations of the OpenAPI document, by the pattern of the mux.
func patterns(api huma.API) map[string]string {
	out := map[string]string{}
	for path, item := range api.OpenAPI().Paths {
		for method, operation := range map[string]*huma.Operation{
			http.MethodGet: item.Get, http.MethodPost: item.Post, http.MethodPut: item.Put, http.MethodPatch: item.Patch, http.MethodDelete: item.Delete,
		} {
			if operation != nil {
				out[method+" "+path] = operation.OperationID
			}
		}
	}
	return out
}

// checkRole refuses a caller whose role does not allow an operation.
func checkRole(c identity.Caller, operation string, r rule) error {
	switch {
	case r.permits(&c):
		return nil
	case c.Role != "":
		e := core.Errorf(core.CodeDenied, "%s has the role %s, which does not allow %s; %s", c.Principal, c.Role, operation, r.needs())
		if c.Via != "" && c.Role == core.AccessViewer {
			return e.WithHint("local users of the worker %s are viewers: call a voter, or use a token (instar login)", c.Via)
		}
		if r.permission != "" {
			return e.WithHint("an administrator can give you a token: instar token create NAME -role %s -allow %s", c.Role, r.permission)
		}
		return e.WithHint("an administrator can give you a token: instar token create NAME -role ROLE")
	case c.Principal != identity.Anonymous:
		return core.Errorf(core.CodeDenied, "%s has no role", c.Principal).
			WithHint("root, the user that instard runs as and the members of the socket's group are administrators; other users need a token: instar login")
	}
	return core.Errorf(core.CodeDenied, "a token or a client certificate is required, and none was sent").
		WithHint("instar login ADDRESS, or set INSTAR_TOKEN")
}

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

// bearer identifies a caller by an API token.
func (s *server) bearer(text string) (identity.Caller, error) {
	anonymous := identity.Caller{Principal: identity.Anonymous}
	if s.State == nil {
		return anonymous, core.Errorf(core.CodeDenied, "node %q has no tokens before it is a member of a cluster", s.Node)
	}
	sent, err := token.ParseAPI(text)
	if err != nil {
		e, _ := core.AsError(err)
		return anonymous, core.Errorf(core.CodeDenied, "%s", err.Error()).WithHint("%s", e.Hint)
	}
	stored, known := state.Tokens.Get(s.State.View(), sent.ID)
	if !sent.Secret.Matches(stored.Secret) || !known { // the same time and the same answer for a wrong id and a wrong secret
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
			WithHint("an administrator can issue another one: instar token create NAME -certificate")
	}
	return s.callerOf(stored, "client certificate")
}

// callerOf returns the caller of a Token object, unless the token has expired.
func (s *server) callerOf(t core.Token, what string) (identity.Caller, error) {
	if !t.Expires.IsZero() && !s.Now().Before(t.Expires) {
		hint := "an administrator can issue another one: instar token create"
		if strings.HasPrefix(t.Principal, sso.Prefix) {
			hint = "sign in again: instar login -sso ADDRESS"
		}
		return identity.Caller{Principal: identity.Anonymous}, core.Errorf(core.CodeDenied, "the %s of %s expired on %s",
			what, t.Principal, t.Expires.Format(time.RFC3339)).WithHint("%s", hint)
	}
	return identity.Caller{Principal: t.Principal, Role: t.Role, Services: t.Services, Permissions: t.Permissions, LimitReads: t.LimitReads}, nil
}

// countRefusal counts and logs a refusal. A source that is refused too often gets CodeLimited instead.
func (s *server) countRefusal(ctx context.Context, err error) error {
	info := requestOf(ctx)
	wait, suppressed := s.refusals.Count(info.source)
	if wait > 0 {
		e := core.Errorf(core.CodeLimited, "too many requests from %s were refused", info.source).
			WithHint("use a valid token; valid requests are not limited")
		e.RetryAfter = wait
		return e
	}
	s.log.Warn("refused", "principal", identity.Principal(ctx), "from", info.source, "operation", info.operation, "reason", err, "not_logged_before", suppressed)
	return err
}

// recheckEvery is how often the caller of a stream is checked again.
const recheckEvery = time.Second

// endWhenDenied returns a context for a read. It ends when the caller's token or certificate was revoked or has expired, and with it every
// stream, also on other nodes. Writes are checked only at their beginning.
func (s *server) endWhenDenied(ctx context.Context, r *http.Request, operation string) (_ context.Context, done func()) {
	if rules[operation].public || r.Method != http.MethodGet && r.Method != http.MethodHead {
		return ctx, func() {}
	}
	// A copy of the credentials, because handlers may change the request.
	credentials := (&http.Request{Header: http.Header{"Authorization": r.Header.Values("Authorization")}, TLS: r.TLS}).WithContext(r.Context())
	ctx, end := context.WithCancelCause(ctx)
	check := func() error {
		caller, err := s.authenticate(credentials)
		if err == nil {
			err = checkRole(caller, operation, rules[operation])
		}
		return err
	}
	timer := time.AfterFunc(recheckEvery, func() { // most requests end before
		tick := time.NewTicker(recheckEvery)
		defer tick.Stop()
		for {
			if err := check(); err != nil {
				s.log.Info("a stream is ended", "principal", identity.Principal(ctx), "operation", operation, "reason", err)
				end(err)
				return
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
		}
	})
	return ctx, func() { timer.Stop(); end(nil) }
}

// endedBy returns the refusal that has ended a stream; if none has, err.
func endedBy(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); core.CodeOf(cause) == core.CodeDenied {
		return cause
	}
	return err
}
