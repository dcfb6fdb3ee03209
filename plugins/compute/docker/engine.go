package docker

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
)

// Timeouts of calls to the engine, which may hang.
const (
	readTimeout   = 15 * time.Second // calls that only read
	changeTimeout = time.Minute      // create, start, remove
	// registryTimeout is for calls that make the engine contact a registry.
	registryTimeout = 30 * time.Second
	// cleanUpTimeout is for cleaning up after a cancelled call.
	cleanUpTimeout = 10 * time.Second
	// retryAfter is the pause before a retry when the engine is unreachable.
	retryAfter = time.Second
)

// engine is a client of the engine's API. The client negotiates the version of the API once. After an outage the engine
// may have another version, so the client is replaced.
type engine struct {
	mu       sync.Mutex
	endpoint endpoint
	api      *client.Client // nil until the next call
}

// client returns the current client.
func (e *engine) client() (*client.Client, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.api == nil {
		api, err := e.endpoint.dial()
		if err != nil {
			return nil, sdk.Unavailable(retryAfter, "%w", err)
		}
		e.api = api
	}
	return e.api, nil
}

// reconnect makes the next call use a new client, which reads the TLS files again.
func (e *engine) reconnect() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.api != nil {
		_ = e.api.Close() // closes idle connections; never fails
	}
	e.api = nil
}

// setEndpoint changes the connection to the engine.
func (e *engine) setEndpoint(to endpoint) {
	e.mu.Lock()
	changed := !e.endpoint.isSame(to)
	e.endpoint = to
	e.mu.Unlock()
	if changed {
		e.reconnect()
	}
}

func (e *engine) currentEndpoint() endpoint {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.endpoint
}

// call makes one call with a timeout, and adds a code to its error.
func (e *engine) call(
	ctx context.Context, limit time.Duration, what string, call func(context.Context, *client.Client) error,
) error {
	api, err := e.client()
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return e.explain(ctx, what, call(limited, api))
}

// explain adds a code to an engine's error. If the caller's ctx has ended, it returns the cause of that.
func (e *engine) explain(ctx context.Context, what string, err error) error {
	var typed *sdk.Error
	var network net.Error
	switch {
	case err == nil || errors.As(err, &typed):
		return err
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &network) && network.Timeout():
		return sdk.Unavailable(retryAfter, "%s: the engine at %s does not answer", what, e.currentEndpoint().url)
	case cerrdefs.IsNotFound(err):
		return sdk.NotFound("%s: %w", what, err)
	case cerrdefs.IsConflict(err):
		return sdk.Conflict("%s: %w", what, err)
	case cerrdefs.IsInvalidArgument(err):
		return sdk.InvalidConfig("", "%s: %w", what, err)
	case cerrdefs.IsNotImplemented(err):
		return sdk.Unsupported("%s: %w", what, err)
	case cerrdefs.IsInternal(err), cerrdefs.IsPermissionDenied(err), cerrdefs.IsUnauthorized(err):
		return &sdk.Error{Code: sdk.CodeInternal, Message: what + ": " + err.Error(), Err: err}
	case cerrdefs.IsUnavailable(err), cerrdefs.IsResourceExhausted(err):
		// an answer of the engine, perhaps on behalf of a registry
		return sdk.Unavailable(retryAfter, "%s: %w", what, err)
	}
	// All others are failed connections, truncated answers, and an engine that is shutting down.
	return sdk.Unavailable(retryAfter, "%s: the engine at %s is unreachable: %w", what, e.currentEndpoint().url, err)
}
