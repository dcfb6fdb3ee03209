package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/instarhq/instar/core"
)

// OpenSession creates a new instance of a service with a terminal for a command. The session starts with SessionOutput.
func (c *Client) OpenSession(ctx context.Context, w Write, service string, command []string) (core.TaskRun, error) {
	return c.openSession(ctx, w, service, sessionRequest{Command: command})
}

// OpenSessionWithVolumes is OpenSession with all volumes of a stopped service, which starts no instance meanwhile.
func (c *Client) OpenSessionWithVolumes(
	ctx context.Context, w Write, service string, command []string,
) (core.TaskRun, error) {
	return c.openSession(ctx, w, service, sessionRequest{Command: command, Volumes: true})
}

type sessionRequest struct {
	Command []string `json:"command"`
	Volumes bool     `json:"volumes,omitempty"`
	Pipes   bool     `json:"pipes,omitempty"`
}

// OpenSessionAs is OpenSession with all options. If the run has Pipes, the session starts with SessionPipes.
func (c *Client) OpenSessionAs(ctx context.Context, w Write, service string, s core.Session) (core.TaskRun, error) {
	run, err := c.openSession(ctx, w, service, sessionRequest(s))

	// Released versions have no code for an unknown field.
	if err != nil && strings.Contains(err.Error(), "pipes unexpected property") {
		s.Pipes = false
		return c.openSession(ctx, w, service, sessionRequest(s))
	}
	return run, err
}

// SessionPipes connects a session with pipes, as Exec does, until its command has ended. The run has the exit status.
func (c *Client) SessionPipes(
	ctx context.Context, run *core.TaskRun, in <-chan core.ExecInput, out func(core.ExecOutput) error,
) error {
	return c.connectStreams(ctx, sessionPath(run)+"/pipes", in, out)
}

func (c *Client) openSession(ctx context.Context, w Write, service string, body sessionRequest) (core.TaskRun, error) {
	var out core.TaskRun
	err := c.do(ctx, call{
		method: http.MethodPost, path: "/v1/services/" + url.PathEscape(service) + "/sessions",
		body: body, write: &w,
	}, &out)
	return out, err
}

// SessionOutput returns the output of a session's terminal until its command has ended. Closing it ends the command.
// size is that of the caller's terminal; zero: there is none.
func (c *Client) SessionOutput(ctx context.Context, run *core.TaskRun, size core.TerminalInput) (io.ReadCloser, error) {
	query := url.Values{"rows": {strconv.Itoa(size.Rows)}, "columns": {strconv.Itoa(size.Columns)}}
	resp, err := c.send(ctx, call{method: http.MethodGet, path: sessionPath(run) + "/output", query: query})
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// SessionInput sends input to a session whose output is being read. Calls must not be concurrent. No call is repeated,
// because the input must not arrive twice.
func (c *Client) SessionInput(ctx context.Context, run *core.TaskRun, typed core.TerminalInput) error {
	body, err := json.Marshal(typed)
	if err != nil {
		return fmt.Errorf("encode the input: %w", err)
	}
	resp, err := c.send(ctx, call{method: http.MethodPost, path: sessionPath(run) + "/input", file: bytes.NewReader(body)})
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

func sessionPath(run *core.TaskRun) string {
	return "/v1/sessions/" + url.PathEscape(run.Service) + "/" + url.PathEscape(run.Run)
}
