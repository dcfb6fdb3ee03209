package client

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"slices"

	"github.com/instarhq/instar/core"
)

// Forward is a port of a service to which the client may connect. Its methods are safe for concurrent use.
type Forward struct {
	core.Forward
	client *Client // it speaks only HTTP/1.1
	path   string
	hold   io.ReadCloser
	lines  *json.Decoder
}

// Forward opens a declared port of a service, by its name or its number. It stays open until ctx ends, or Close.
func (c *Client) Forward(ctx context.Context, w Write, service, port string) (*Forward, error) {
	var run core.TaskRun
	open := call{
		method: http.MethodPost, path: "/v1/services/" + url.PathEscape(service) + "/forwards", write: &w,
		body: map[string]string{"port": port},
	}
	if err := c.do(ctx, open, &run); err != nil {
		return nil, err
	}

	f := &Forward{
		Forward: *cmp.Or(run.Forward, &core.Forward{}),
		path:    "/v1/forwards/" + url.PathEscape(service) + "/" + url.PathEscape(run.Run),
	}
	hold := call{method: http.MethodGet, path: f.path, isResumed: true}
	resp, err := c.send(ctx, hold) //nolint:bodyclose // Close does that
	if err != nil {
		return nil, err
	}
	f.client = c.lastNode().withoutHTTP2()
	f.hold, f.lines = resp.Body, json.NewDecoder(resp.Body)
	return f, nil
}

// withoutHTTP2 returns a client whose requests can become plain connections.
func (c *Client) withoutHTTP2() *Client {
	plain := *c
	plain.transport = c.transport.Clone()
	plain.transport.ForceAttemptHTTP2, plain.transport.TLSNextProto = false, nil
	plain.transport.Protocols = new(http.Protocols)
	plain.transport.Protocols.SetHTTP1(true)
	if secure := plain.transport.TLSClientConfig; secure != nil {
		secure.NextProtos = slices.DeleteFunc(slices.Clone(secure.NextProtos), func(name string) bool { return name == "h2" })
	}

	plain.http = &http.Client{Transport: plain.transport, CheckRedirect: neverRedirect}
	if authorized, hasToken := c.http.Transport.(bearer); hasToken {
		plain.http.Transport = bearer{token: authorized.token, next: plain.transport}
	}
	return &plain
}

// Dial connects to the port of an instance that serves now. The result also has the method CloseWrite.
func (f *Forward) Dial(ctx context.Context) (io.ReadWriteCloser, error) {
	req := call{method: http.MethodGet, path: f.path + "/connection"}
	r, err := http.NewRequestWithContext(ctx, req.method, f.client.base+req.path, http.NoBody)
	if err != nil {
		return nil, err
	}
	r.Header.Set("Connection", "Upgrade")
	r.Header.Set("Upgrade", core.ForwardProtocol)

	resp, err := f.client.http.Do(r)
	if err != nil {
		return nil, f.client.transportError(ctx, req, err)
	}
	if conn, ok := resp.Body.(io.ReadWriteCloser); ok && resp.StatusCode == http.StatusSwitchingProtocols {
		return conn, nil
	}
	defer func() { _ = resp.Body.Close() }() // the problem has been read
	return nil, f.client.decodeError(ctx, req, resp)
}

// Wait returns why the port is closed, which also ends its connections. Call it once. CodeUnavailable: the connection
// to the node is lost, and another Forward may work.
func (f *Forward) Wait() error {
	for {
		var line struct {
			Ended string    `json:"ended"`
			Code  core.Code `json:"code"`
		}
		if err := f.lines.Decode(&line); err != nil {
			return core.Errorf(core.CodeUnavailable, "the connection to %s has ended: %w", f.client.address, err)
		}
		if line.Ended != "" {
			return core.Errorf(line.Code, "%s", line.Ended)
		}
	}
}

// Close closes the port, and with it all its connections.
func (f *Forward) Close() error {
	f.client.Close()
	return f.hold.Close()
}
