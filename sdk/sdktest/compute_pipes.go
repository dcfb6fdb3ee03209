package sdktest

import (
	"bytes"
	"context"
	"errors"
	"io"

	"github.com/instarhq/instar/sdk"
)

// piped creates an instance with pipes that runs a script, and returns the call that connects to it.
func (c *computeRun) piped(script string) (id string, attach pipesCall) {
	c.Helper()
	c.needsCapability(sdk.CapPipes)
	executor, ok := c.Driver.(sdk.Executor)
	if !ok {
		c.Fatalf("the driver declares capability %q but does not implement sdk.Executor", sdk.CapPipes)
	}

	spec := c.scripted(script)
	spec.Env["CONFORMANCE"] = script // with its standard error
	spec.Terminal, spec.Pipes = true, true
	c.create(spec)
	return spec.ID, func(in <-chan sdk.TerminalInput, stdout, stderr io.Writer) error {
		return within(c, c.patience(), "Exec with attach", func(ctx context.Context) error {
			_, err := executor.Exec(ctx, sdk.ExecRequest{ID: spec.ID, Attach: true}, in, stdout, stderr)
			return err
		})
	}
}

type pipesCall func(in <-chan sdk.TerminalInput, stdout, stderr io.Writer) error

func checkPipes(c *computeRun) {
	const input = "a\t\r\n\x00\x04\x10\x11\xff\nb"
	id, attach := c.piped(`[ -t 0 ] && exit 3; cat; echo ended >&2; exit 7`)
	in := make(chan sdk.TerminalInput, 1)
	in <- sdk.TerminalInput{Data: []byte(input)}
	close(in)

	var stdout, stderr bytes.Buffer
	if err := attach(in, &stdout, &stderr); err != nil {
		c.Fatalf("Exec with attach: %v", err)
	}
	wantField(c, "the output of a program that copies its input", stdout.String(), input)
	wantField(c, "its standard error", stderr.String(), "ended\n")
	wantField(c, "its exit status", c.exited(id).Exit.Code, 7)
}

func checkPipesCancelled(c *computeRun) {
	id, attach := c.piped(`trap "" HUP TERM; echo ready; cat >/dev/null; exit 7`)
	gone := errors.New("the client has gone")
	if err := attach(make(chan sdk.TerminalInput), failingWriter{gone}, io.Discard); !errors.Is(err, gone) {
		c.Errorf("Exec with attach returns %v, want the error of its writer", err)
	}
	if exit := c.exited(id).Exit; exit.Code == 7 {
		c.Errorf("the program has seen the end of its input: kill it before its input is closed")
	}
}

type failingWriter struct{ err error }

// Write implements io.Writer.
func (w failingWriter) Write([]byte) (int, error) { return 0, w.err }
