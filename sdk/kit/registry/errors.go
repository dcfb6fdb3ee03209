package registry

import (
	"errors"
	"net/http"
	"time"

	"oras.land/oras-go/v2/errdef"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/errcode"

	"github.com/instarhq/instar/sdk"
)

// maxRetryAfter limits the pause of the daemon, because an operator may add a login meanwhile.
const maxRetryAfter = time.Minute

// Explain gives an error of the repository its code. what is the thing that was read, such as "image web:1".
func (r *Repository) Explain(what string, err error) error {
	if sdk.CodeOf(err) != sdk.CodeInternal {
		return err
	}

	pause := min(time.Duration(r.retries.asked.Load()), maxRetryAfter)
	switch status := statusOf(err); {
	case status == http.StatusNotFound, status == http.StatusGone:
		return sdk.NotFound("cannot read %s: it does not exist at the registry", what)
	case IsDenied(err):
		return sdk.InvalidConfig("artifact.source",
			"the registry denies access to %s: %w; check the name, or for credentials, %s", what, err, r.loginHint)
	case status == http.StatusTooManyRequests:
		return sdk.Unavailable(pause, "cannot read %s: %w; %s", what, err, LimitAdvice(r.Reference.Registry, r.loginHint))
	case status != 0 && !isTemporary(status):
		return sdk.InvalidConfig("artifact.source", "the registry refuses the request for %s: %w", what, err)
	}
	return sdk.Unavailable(pause, "cannot read %s: %w", what, err)
}

// IsDenied reports whether a registry wants other credentials. Many also answer so for a name that they do not know.
func IsDenied(err error) bool {
	status := statusOf(err)
	return status == http.StatusUnauthorized || status == http.StatusForbidden
}

// LimitAdvice returns the end of the error for the status 429 of a registry.
func LimitAdvice(host, loginHint string) string {
	limit := host + " limits the rate of requests"
	switch host {
	case "docker.io", "index.docker.io", "registry-1.docker.io":
		limit = "without a login, Docker Hub allows an address 100 pulls in 6 hours"
	}
	return limit + ": wait, or for a login, " + loginHint
}

// statusOf returns the HTTP status behind an error, or 0.
func statusOf(err error) int {
	answer, isAnswer := errors.AsType[*errcode.ErrorResponse](err)
	switch {
	case isAnswer:
		return answer.StatusCode
	case errors.Is(err, errdef.ErrNotFound):
		return http.StatusNotFound
	case errors.Is(err, auth.ErrBasicCredentialNotFound):
		return http.StatusUnauthorized
	}
	return 0
}
