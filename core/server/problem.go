package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
)

// Problem is an error response: RFC 9457 with additional members.
type Problem struct { //nolint:errname // the RFC's name, which the OpenAPI document shows
	Type   string    `json:"type" example:"about:blank"`
	Title  string    `json:"title" example:"Conflict"`
	Status int       `json:"status" example:"409"`
	Detail string    `json:"detail" doc:"What is wrong, and where"`
	Code   core.Code `json:"code" doc:"Stable, for programs" example:"conflict"`
	Object string    `json:"object,omitempty" doc:"kind/id of the object that it is about"`
	Hint   string    `json:"hint,omitempty" doc:"What to do about it"`
	// Remedies has at least the commands for which the console has a page.
	Remedies *core.Remedies `json:"remedies,omitempty" doc:"Commands of the client that the hint names"`
	// RetryAfter repeats the header of that name, in seconds.
	RetryAfter int `json:"retry_after,omitempty"`
}

// Error implements error.
func (p *Problem) Error() string { return p.Detail }

// GetStatus implements huma.StatusError.
func (p *Problem) GetStatus() int { return p.Status }

// ContentType implements huma.ContentTypeFilter.
func (p *Problem) ContentType(string) string { return "application/problem+json" }

// statuses maps error codes to HTTP statuses.
var statuses = map[core.Code]int{
	core.CodeInvalid:     http.StatusUnprocessableEntity,
	core.CodeNotFound:    http.StatusNotFound,
	core.CodeConflict:    http.StatusConflict,
	core.CodeTooLarge:    http.StatusRequestEntityTooLarge,
	core.CodeDenied:      http.StatusForbidden,
	core.CodeRefused:     http.StatusForbidden,
	core.CodeLimited:     http.StatusTooManyRequests,
	core.CodeUnsupported: http.StatusNotImplemented,
	core.CodeUnavailable: http.StatusServiceUnavailable,
	core.CodeNotLeader:   http.StatusServiceUnavailable,
	core.CodeTimeout:     http.StatusGatewayTimeout,
	core.CodeCorrupt:     http.StatusInternalServerError,
	core.CodeInternal:    http.StatusInternalServerError,
}

// newProblem makes the response of an error with a code.
func newProblem(e *core.Error, detail string) *Problem {
	status := statuses[e.Code]
	if status == 0 {
		status = http.StatusInternalServerError
	}
	p := &Problem{
		Type: "about:blank", Title: http.StatusText(status), Status: status, Code: e.Code, Detail: detail,
		Object: e.Object, Hint: e.Hint, Remedies: e.Remedies,
	}
	if e.RetryAfter > 0 {
		p.RetryAfter = max(1, int(e.RetryAfter.Seconds()))
	}
	return p
}

// write sends the response, outside of huma's handlers.
func (p *Problem) write(w http.ResponseWriter) {
	if p.RetryAfter > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(p.RetryAfter))
	}
	w.Header().Set("Content-Type", p.ContentType(""))
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(p) // fails only if the client has disconnected
}

// problem returns the response for any error. The text of an error without a code may contain data that the caller must
// not see: it is logged, and not sent.
func (s *server) problem(ctx context.Context, err error) error {
	if core.CodeOf(err) == core.CodeDenied {
		err = s.countRefusal(ctx, err)
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		if _, hasCode := core.AsError(err); !hasCode {
			err = core.Errorf(core.CodeTimeout, "the request ended before it was finished: %w", err).WithHint("%s", hintRepeat)
		}
	}
	e, ok := core.AsError(err)
	if !ok {
		s.Logger.Error("request failed", "principal", identity.Principal(ctx), "error", err)
		return newProblem(&core.Error{Code: core.CodeInternal}, "internal error; the log of instard has the cause")
	}
	p := newProblem(e, err.Error())
	if p.RetryAfter > 0 {
		return huma.ErrorWithHeaders(p, http.Header{"Retry-After": {strconv.Itoa(p.RetryAfter)}})
	}
	return p
}

// writeError sends the response of an error, outside of huma's handlers.
func writeError(w http.ResponseWriter, err error) {
	e, ok := core.AsError(err)
	if !ok {
		e = core.Errorf(core.CodeInternal, "%w", err)
	}
	newProblem(e, err.Error()).write(w)
}

// writeRefusal sends the response of a refused request. An anonymous caller gets 401, because a request with a token
// may succeed.
func (s *server) writeRefusal(ctx context.Context, w http.ResponseWriter, err error) {
	var p *Problem
	if !errors.As(s.problem(ctx, err), &p) {
		p = newProblem(&core.Error{Code: core.CodeDenied}, err.Error())
	}
	if p.Status == http.StatusForbidden && identity.Principal(ctx) == identity.Anonymous {
		p.Status = http.StatusUnauthorized
		w.Header().Set("WWW-Authenticate", `Bearer realm="instar"`)
	}
	p.Title = http.StatusText(p.Status)
	p.write(w)
}

// unknownPath answers requests for paths that the API does not have.
func unknownPath(w http.ResponseWriter, r *http.Request) {
	writeError(w, core.Errorf(core.CodeNotFound, "there is no %s %s", r.Method, r.URL.Path).
		WithHint("/openapi.json has all paths"))
}

var problemsOnce sync.Once

// useProblems makes a Problem of huma's own errors, such as invalid JSON and unknown fields.
func useProblems() {
	problemsOnce.Do(func() {
		huma.NewError = func(status int, msg string, errs ...error) huma.StatusError {
			return &Problem{
				Type: "about:blank", Title: http.StatusText(status), Status: status,
				Code: codeOfStatus(status), Detail: joinDetails(msg, errs),
			}
		}
	})
}

func codeOfStatus(status int) core.Code {
	switch {
	case status == http.StatusNotFound:
		return core.CodeNotFound
	case status == http.StatusRequestEntityTooLarge:
		return core.CodeTooLarge
	case status >= 500:
		return core.CodeInternal
	}
	return core.CodeInvalid
}

func joinDetails(msg string, errs []error) string {
	parts := make([]string, 0, len(errs))
	for _, err := range errs {
		if err == nil {
			continue
		}
		if d, ok := err.(huma.ErrorDetailer); ok {
			e := d.ErrorDetail()
			parts = append(parts, strings.TrimSpace(fmt.Sprintf("%s %s", e.Location, e.Message)))
			continue
		}
		parts = append(parts, err.Error())
	}
	if len(parts) == 0 {
		return msg
	}
	return msg + ": " + strings.Join(parts, "; ")
}
