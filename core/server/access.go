package server

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/rights"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/platform/ratelimit"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/server/visibility"
)

// The limit of refused requests from one source that are answered and logged in full.
const (
	refusalBurst      = 20
	refusalsPerSecond = 1
)

// access wraps all handlers. It finds the route of a request, identifies the caller, checks the role, and limits the
// body. The listener may have put a caller into the request's context; a token takes precedence.
func (s *server) access(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, pattern := s.mux.Handler(r)
		found := s.table.Find(pattern)
		if found != nil && found.MaxBody != route.AnySize {
			r.Body = http.MaxBytesReader(w, r.Body, found.BodyLimit())
		}
		w, answered := s.observeAnswer(w, found)
		defer answered()
		if found == nil {
			s.mux.ServeHTTP(w, r) // unknown paths, and the public document
			return
		}
		caller, err := s.authenticate(r)
		if err != nil && !found.Roles.IsPublic() {
			s.awaitNewTokens(r)
			caller, err = s.authenticate(r)
		}
		ctx := route.WithRequest(identity.WithCaller(r.Context(), caller), &route.Request{
			Operation: found.Operation, Source: sourceOf(caller, r),
			Table: s.table, State: s.State, Problem: s.problem, Logger: s.Logger,
			Record: s.RecordDownload, Reason: r.Header.Get("Instar-Reason"),
		})
		switch {
		case err == nil:
			err = cmp.Or(found.Roles.Check(caller, found.ID), checkPastAccess(caller, r))
		case found.Roles.IsPublic():
			err = nil // the caller is anonymous
		}
		if err != nil {
			if r.ContentLength != 0 && r.ProtoMajor == 1 {
				w.Header().Set("Connection", "close") // otherwise the server would wait for the rest of the body
			}
			s.writeRefusal(ctx, w, err)
			return
		}
		ctx, done := s.endWhenDenied(rights.WithMembers(ctx, s.State), r, &found.Operation)
		defer done()
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// sourceOf returns the source of a request, for the limit of refusals.
func sourceOf(caller identity.Caller, r *http.Request) string {
	if strings.HasPrefix(caller.Principal, "local:") || caller.Via != "" {
		return caller.Principal // a unix socket has no address, and a member's address is not the caller's
	}
	return ratelimit.SourceOf(r.RemoteAddr)
}

// checkPastAccess refuses reads with at= to roles that may not read the audit log.
func checkPastAccess(c identity.Caller, r *http.Request) error {
	at, _ := strconv.ParseUint(r.URL.Query().Get("at"), 10, 64) // the operation refuses an invalid number
	if r.Method != http.MethodGet || at == 0 || route.LogReaders.Allows(c.Role) {
		return nil
	}
	return core.Errorf(core.CodeDenied, "%s has the role %s, which does not allow earlier versions of objects; %s",
		c.Principal, c.Role, route.LogReaders.Needs()).WithHint("leave out at")
}

// enforceScope is the middleware of all operations. It runs on the node that answers, after the check of the role.
func (s *server) enforceScope(ctx huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(ctx)
	operation := &route.RequestOf(ctx.Context()).Operation
	err := cmp.Or(operation.CheckScope(r), operation.CheckEnsembles(r))
	if err != nil {
		s.writeRefusal(ctx.Context(), w, err)
		return
	}
	next(ctx)
}

// hideRestricted is a huma.Transformer, which huma calls for every answer except streams.
func hideRestricted(ctx huma.Context, _ string, answer any) (any, error) {
	caller := route.ReaderOf(ctx.Context())
	if caller.SeesOutput() && caller.SeesPast() {
		return answer, nil
	}
	data, err := json.Marshal(answer)
	if err != nil {
		return nil, err
	}
	if visible := visibility.JSON(caller, data); !bytes.Equal(visible, data) {
		return json.RawMessage(visible), nil
	}
	return answer, nil
}

// countRefusal counts and logs a refusal. A source that is refused too often gets CodeLimited instead.
func (s *server) countRefusal(ctx context.Context, err error) error {
	request := route.RequestOf(ctx)
	wait, suppressed := s.refusals.Count(request.Source)
	if wait > 0 {
		e := core.Errorf(core.CodeLimited, "too many requests from %s were refused", request.Source).
			WithHint("use a valid token; valid requests are not limited")
		e.RetryAfter = wait
		return e
	}
	s.Logger.Warn("refused", "principal", identity.Principal(ctx), "from", request.Source,
		"operation", request.Operation.ID, "reason", err, "not_logged_before", suppressed)
	return err
}

// recheckEvery is how often the caller of a stream is checked again.
const recheckEvery = time.Second

// endWhenDenied returns a context for a read. It ends when the caller's token or certificate was revoked or has
// expired, and with it every stream, also on other nodes. Writes are checked only at their beginning.
func (s *server) endWhenDenied(
	ctx context.Context, r *http.Request, operation *route.Operation,
) (_ context.Context, done func()) {
	if operation.Roles.IsPublic() || r.Method != http.MethodGet && r.Method != http.MethodHead {
		return ctx, func() {}
	}
	// A copy of the credentials, because handlers may change the request.
	credentials := (&http.Request{
		Header: http.Header{"Authorization": r.Header.Values("Authorization")}, TLS: r.TLS,
	}).WithContext(r.Context())
	ctx, end := context.WithCancelCause(ctx)
	check := func() error {
		caller, err := s.authenticate(credentials)
		if err == nil {
			err = operation.Roles.Check(caller, operation.ID)
		}
		return err
	}
	timer := time.AfterFunc(recheckEvery, func() { // most requests end before
		tick := time.NewTicker(recheckEvery)
		defer tick.Stop()
		for {
			if err := check(); err != nil {
				s.Logger.Info("a stream is ended", "principal", identity.Principal(ctx), "operation", operation.ID, "reason", err)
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
