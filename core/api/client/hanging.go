package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/silence"
)

// The kernel still accepts connections for a daemon that is stopped or hangs. A request may rightly take hours, so it
// has no limit itself. Instead, the client asks a silent daemon whether it lives.

const (
	// liveEvery is the silence after which the client asks, and liveTimeout how long it waits for the answer.
	liveEvery   = 10 * time.Second
	liveTimeout = silence.ShortLimit - liveEvery
)

// watchedTransport returns the transport of the client, which fails a request if the daemon hangs.
func (c *Client) watchedTransport() http.RoundTripper {
	return silence.Transport{Next: c.transport, Limit: liveEvery, IsAlive: c.isAlive}
}

// isAlive probes the daemon on a new connection, without a token. Only silence counts against it: a daemon that refuses
// new connections may still finish its requests.
func (c *Client) isAlive(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, liveTimeout)
	defer cancel()
	probes := c.withoutHTTP2().transport
	defer probes.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.base+"/livez", http.NoBody)
	if err != nil {
		return true
	}

	// A connection or a handshake times out earlier than the probe.
	for {
		resp, err := probes.RoundTrip(req)
		if err == nil {
			_ = resp.Body.Close() // any answer will do
		}
		if !os.IsTimeout(err) {
			return true
		}
		if retry.Pause(ctx, time.Second) != nil {
			return false
		}
	}
}

// errHanging is the cause of an error for a daemon that hangs.
var errHanging = errors.New("it has been silent for " + silence.ShortLimit.String())

// isHanging reports whether a request has failed because the daemon hangs. Another attempt would only wait as long.
func isHanging(err error) bool {
	return errors.Is(err, errHanging) || errors.As(err, new(*silence.Error))
}

// hangingError explains a request that a daemon has not answered.
func (c *Client) hangingError(req call) error {
	const hint = "instard or its machine hangs, or the network drops packets; on that machine: systemctl status instard"
	if req.write == nil {
		return core.Errorf(core.CodeUnavailable, "instard at %s does not answer: %w", c.address, unreachable{errHanging}).
			WithHint(hint)
	}

	// The daemon can still read the request when it continues.
	return core.Errorf(core.CodeTimeout, "instard at %s does not answer %s %s, which may have been done: %w",
		c.address, req.method, req.path, errHanging).WithHint(hint)
}

// explainHanging returns the body of an answer, with hangingError for a daemon that stops in the middle of it.
func (c *Client) explainHanging(req call, body io.ReadCloser) io.ReadCloser {
	return &watchedBody{ReadCloser: body, end: func() {}, explain: func(err error) error {
		if isHanging(err) {
			return c.hangingError(req)
		}
		return err
	}}
}
