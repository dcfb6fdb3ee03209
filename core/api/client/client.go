package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
	"uuid"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// ErrUnreachable is wrapped by every error that means that no daemon has answered.
var ErrUnreachable = errors.New("instard is unreachable")

const (
	// attempts is how often a request is sent at most. With the delays in between that takes about three seconds.
	attempts = 5
	// attemptsUnknown is the same for a write whose connection broke, so that it may have been made, if no daemon answers
	// after that. It takes about half a minute, which is enough for a restart of the daemon.
	attemptsUnknown = 11
	maxDelay        = 5 * time.Second
)

// maxProblem is the maximum size of an error's body that is read, in bytes.
const maxProblem = 1 << 20

// Client calls one daemon, or any member of a cluster. Safe for concurrent use.
type Client struct {
	endpoint
	http    *http.Client
	version string // Options.Version

	roster      *roster // nil: it calls only one address
	isOneOfMany bool    // it is the result of namedNode
}

// New returns a client for an address: "unix:///path", "/path", "https://host:port" or "http://host:port". It does not
// connect yet. Open has more options.
func New(address string) (*Client, error) { return Open(Options{Address: address}) }

// Address returns the address that New was called with.
func (c *Client) Address() string { return c.address }

// Close closes idle connections.
func (c *Client) Close() {
	c.transport.CloseIdleConnections()
	if c.roster != nil {
		c.roster.close()
	}
}

// Write has the reason and the request id of a write. An empty id is replaced by a new one.
type Write struct {
	RequestID string
	Reason    string
}

type call struct {
	method, path string
	query        url.Values
	body         any       // nil: none
	data         []byte    // the body, instead of the JSON in body
	file         io.Reader // the body, instead of the JSON in body; such a call is never repeated
	write        *Write
	reason       string // of a call that writes nothing
	isWhole      bool   // the answer is no stream
	isResumed    bool   // the answer is a stream, which the caller opens again if it breaks
}

// do sends the call, repeats it after temporary errors, and decodes the answer into out.
func (c *Client) do(ctx context.Context, req call, out any) error {
	req.isWhole = true
	resp, err := c.send(ctx, req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }() // everything that matters has been read
	if err := json.NewDecoder(resp.Body).Decode(out); err != nil {
		return core.Errorf(core.CodeInternal, "the answer to %s %s does not decode: %w", req.method, req.path, err).
			WithHint("client and daemon may be of different versions: compare instar version")
	}
	return nil
}

// send sends the call, repeats it after temporary errors, and returns the response. The caller closes its body.
func (c *Client) send(ctx context.Context, req call) (*http.Response, error) {
	if req.write != nil && req.write.RequestID == "" {
		w := *req.write
		w.RequestID = uuid.New().String()
		req.write = &w
	}
	payload, err := encode(req.body)
	if err != nil {
		return nil, err
	}
	pause, unknown := retry.Backoff{First: 100 * time.Millisecond, Most: maxDelay}, false
	for attempt := 1; ; attempt++ {
		began := time.Now()
		resp, err := c.once(ctx, req, payload)
		if err == nil {
			return resp, nil
		}
		unreachable := errors.Is(err, ErrUnreachable)
		switch {
		case req.file != nil || !core.Retryable(err), hasWaitedForSource(err, time.Since(began)), isHanging(err):
			return nil, err
		case unreachable && unknown && attempt < attemptsUnknown:
		case unreachable && unknown:
			return nil, core.Errorf(core.CodeTimeout, "the connection broke during %s %s, which may have been done: %w",
				req.method, req.path, err).
				WithHint("look with `instar status` when instard answers again")
		case unreachable || attempt >= attempts:
			return nil, err
		}
		unknown = unknown || req.write != nil && core.CodeOf(err) == core.CodeTimeout
		delay := pause.Next()
		if e, ok := core.AsError(err); ok && e.RetryAfter > delay {
			pause = retry.Backoff{First: e.RetryAfter, Most: maxDelay}
			delay = pause.Next()
		}
		if retry.Pause(ctx, delay) != nil {
			return nil, err
		}
	}
}

// hasWaitedForSource reports whether the node has already waited long for the source of an artifact. Each further
// attempt would only make the caller wait as long again.
func hasWaitedForSource(err error, took time.Duration) bool {
	const long = 20 * time.Second
	e, ok := core.AsError(err)
	return ok && took >= long && strings.HasPrefix(e.Object, core.ArtifactObject(""))
}

func encode(body any) ([]byte, error) {
	if body == nil {
		return nil, nil
	}
	data, err := json.Marshal(body)
	if err != nil {
		return nil, fmt.Errorf("encode the request: %w", err)
	}
	return data, nil
}

func (c *Client) once(ctx context.Context, req call, payload []byte) (*http.Response, error) {
	if c.roster != nil {
		return c.roster.exchange(ctx, req, func(ctx context.Context, member *Client) (*http.Response, error) {
			return member.once(ctx, req, payload)
		})
	}

	target := c.base + req.path
	if len(req.query) > 0 {
		target += "?" + req.query.Encode()
	}
	var body io.Reader = bytes.NewReader(payload)
	if req.data != nil {
		body = bytes.NewReader(req.data)
	}
	if req.file != nil {
		body = req.file
	}
	r, err := http.NewRequestWithContext(ctx, req.method, target, body)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", req.method, req.path, err)
	}
	if payload != nil {
		r.Header.Set("Content-Type", "application/json")
	}
	setReason(r.Header, req.reason)
	if req.write != nil {
		r.Header.Set("Request-Id", req.write.RequestID)
		setReason(r.Header, req.write.Reason)
	}
	resp, err := c.http.Do(r)
	if err != nil {
		return nil, c.transportError(ctx, req, err)
	}
	resp.Body = c.explainHanging(req, resp.Body)
	if resp.StatusCode < 300 && req.isWhole {
		return c.readWhole(ctx, req, resp)
	}
	if resp.StatusCode < 300 {
		return resp, nil
	}
	defer func() { _ = resp.Body.Close() }() // the problem has been read
	return nil, c.decodeError(ctx, req, resp)
}

// transportError distinguishes a daemon that does not answer from a connection that broke during the request.
func (c *Client) transportError(ctx context.Context, req call, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%s %s: %w", req.method, req.path, ctx.Err())
	}
	if isHanging(err) {
		return c.hangingError(req)
	}
	if refusal := c.certificateError(err); refusal != nil {
		return refusal
	}
	if cause := dialCause(err); cause != nil {
		return c.dialError(cause)
	}
	return core.Errorf(core.CodeTimeout, "the connection to %s broke during %s %s: %w",
		c.address, req.method, req.path, err)
}

// decodeProblem decodes the error in an answer (RFC 9457).
func decodeProblem(resp *http.Response) error {
	data, err := io.ReadAll(io.LimitReader(resp.Body, maxProblem))
	if err != nil {
		return core.Errorf(core.CodeUnavailable, "the answer %s broke off: %w", resp.Status, err)
	}
	var p struct {
		Detail     string         `json:"detail"`
		Code       core.Code      `json:"code"`
		Object     string         `json:"object"`
		Hint       string         `json:"hint"`
		Remedies   *core.Remedies `json:"remedies"`
		RetryAfter int            `json:"retry_after"`
	}
	if json.Unmarshal(data, &p) != nil || p.Code == "" {
		return core.Errorf(core.CodeInternal, "the daemon answered %s", resp.Status).
			WithHint("is this the address of an instard?")
	}
	return &core.Error{
		Code: p.Code, Message: p.Detail, Object: p.Object, Hint: p.Hint, Remedies: p.Remedies,
		RetryAfter: time.Duration(p.RetryAfter) * time.Second,
	}
}
