package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"

	"github.com/instarhq/instar/core"
)

// Exec runs a command in a serving instance of a service. in has its input, in parts of at most 1 MiB. Without an
// error, the last call of out has the exit status. If ctx ends before, the command is killed.
func (c *Client) Exec(
	ctx context.Context, w Write, service string, exec core.Exec,
	in <-chan core.ExecInput, out func(core.ExecOutput) error,
) error {
	var run core.TaskRun
	open := call{
		method: http.MethodPost, path: "/v1/services/" + url.PathEscape(service) + "/execs", body: exec, write: &w,
	}
	if err := c.do(ctx, open, &run); err != nil {
		return err
	}

	return c.connectStreams(ctx, "/v1/execs/"+url.PathEscape(service)+"/"+url.PathEscape(run.Run), in, out)
}

// connectStreams passes on the input and the output of a command, or of a session with pipes.
func (c *Client) connectStreams(
	ctx context.Context, path string, in <-chan core.ExecInput, out func(core.ExecOutput) error,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	resp, err := c.send(ctx, call{method: http.MethodGet, path: path + "/output"})
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }() // reading the stream reports its errors

	go func() {
		// A conflict means that the command has ended. Its last output may still be on its way.
		if err := c.feedExec(ctx, path, in); err != nil && core.CodeOf(err) != core.CodeConflict {
			cancel(err)
		}
	}()

	const unknown = "the command has no exit status, and may be incomplete: "
	for decoder := json.NewDecoder(resp.Body); ; {
		var next core.ExecOutput
		if err := decoder.Decode(&next); err != nil {
			return core.Errorf(core.CodeConflict, unknown+"the connection has ended: %w", cmp.Or(context.Cause(ctx), err))
		}
		if next.Error != "" {
			return core.Errorf(core.CodeConflict, unknown+"%s", next.Error)
		}
		if err := out(next); err != nil || next.Exit != nil {
			return err
		}
	}
}

// feedExec sends the input of a command. No request is repeated, because the input must not arrive twice.
func (c *Client) feedExec(ctx context.Context, path string, in <-chan core.ExecInput) error {
	for next := (core.ExecInput{}); !next.End; {
		select {
		case input, open := <-in:
			input.End = input.End || !open
			next = joinWaiting(input, in)
		case <-ctx.Done():
			return ctx.Err()
		}

		body, err := encode(next)
		if err != nil {
			return err
		}
		resp, err := c.send(ctx, call{method: http.MethodPost, path: path + "/input", file: bytes.NewReader(body)})
		if err != nil {
			return err
		}
		_ = resp.Body.Close() // it is empty
	}
	return nil
}

// joinWaiting adds the input in the buffer of a channel, because each request costs a round trip.
func joinWaiting(input core.ExecInput, in <-chan core.ExecInput) core.ExecInput {
	const enough = 448 << 10 // with one more part, the request still has less than 2 MiB
	input.Data = slices.Clip(input.Data)
	for !input.End && len(input.Data) < enough && len(in) > 0 {
		more := <-in
		input.Data, input.End = append(input.Data, more.Data...), more.End
		input.Rows, input.Columns = cmp.Or(more.Rows, input.Rows), cmp.Or(more.Columns, input.Columns)
	}
	return input
}
