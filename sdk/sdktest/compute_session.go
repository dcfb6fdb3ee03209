package sdktest

import (
	"bytes"
	"context"
	"io"
	"strings"

	"github.com/instarhq/instar/sdk"
)

// computeSessions has the checks of the input and the output of terminals and commands.
var computeSessions = []computeCheck{
	{"terminal/input", "the program gets the input and the size of its terminal", checkTerminalInput},
	{"pipes/streams", "the program gets all bytes unchanged, with their end, and stderr stays apart", checkPipes},
	{"pipes/cancelled", "a program whose caller has gone does not see the end of its input", checkPipesCancelled},
	{"health/output", "a health command has the environment of the program, and its output is cut", checkHealthOutput},
	{"exec/streams", "Exec passes all bytes unchanged, ends the input, and keeps stderr apart", checkExecStreams},
	{"exec/terminal", "a command with a terminal gets its input and its size", checkExecTerminal},
	{"exec/user", "a command runs as the given user", checkExecUser},
}

// terminalScript ends when it has got all of terminalInput. A size may arrive later than the data after it.
const terminalScript = `read line; until [ "$(stty size)" = "31 97" ]; do sleep 1; done; echo "got $line"; exit 0`

func terminalInput() <-chan sdk.TerminalInput {
	in := make(chan sdk.TerminalInput, 2)
	in <- sdk.TerminalInput{Rows: 31, Columns: 97}
	in <- sdk.TerminalInput{Data: []byte("hello\n")}
	return in
}

// wantTerminal checks a call that runs terminalScript.
func (c *computeRun) wantTerminal(name string, call func(context.Context, io.Writer) error) {
	c.Helper()
	var out bytes.Buffer
	err := within(c, c.patience(), name, func(ctx context.Context) error { return call(ctx, &out) })
	if err != nil || !strings.Contains(out.String(), "got hello") {
		c.Errorf("%s returns %q, %v; want \"got hello\": pass data, rows and columns to a terminal, and its output back",
			name, &out, err)
	}
}

func shellCommand(script string) []string { return []string{"/bin/sh", "-c", script} }

func checkTerminalInput(c *computeRun) {
	attacher, spec := c.attacher(), c.scripted(terminalScript)
	spec.Terminal = true
	c.create(spec)

	c.wantTerminal("Attach", func(ctx context.Context, out io.Writer) error {
		return attacher.Attach(ctx, spec.ID, terminalInput(), func(data []byte) error {
			_, err := out.Write(data)
			return err
		})
	})
}

// startIdle starts an instance with a shell and the variable GREETING.
func (c *computeRun) startIdle() sdk.InstanceSpec {
	c.Helper()
	spec := c.scripted("")
	spec.Env["GREETING"] = "hello"
	c.create(spec)
	c.awaitScript(spec.ID, 0)
	return spec
}

func checkHealthOutput(c *computeRun) {
	commander, spec := optional[sdk.HealthCommander](c, sdk.CapHealthCommand), c.startIdle()
	ask := sdk.InstanceSpec{ID: spec.ID, Env: spec.Env, Command: shellCommand(`printf '%s%5000s' "$GREETING" x`)}
	result, err := commander.RunHealthCommand(c.Context(), ask, c.patience())
	if err != nil {
		c.Fatalf("RunHealthCommand: %v", err)
	}

	wantField(c, "RunHealthCommandResponse.failure of a command that passes in time", result.Failure, "")
	wantField(c, "RunHealthCommandResponse.output, cut at 4 KiB,", strings.TrimSpace(result.Output), "hello")
}

// exec runs a command with an input, and returns its status and its output.
func (c *computeRun) exec(req sdk.ExecRequest, input string) (status int, stdout, stderr string) {
	c.Helper()
	executor := optional[sdk.Executor](c, sdk.CapExec)
	req.ID = c.startIdle().ID
	in := make(chan sdk.TerminalInput, 1)
	in <- sdk.TerminalInput{Data: []byte(input)}
	close(in)

	var out, errs bytes.Buffer
	err := within(c, c.patience(), "Exec", func(ctx context.Context) (err error) {
		status, err = executor.Exec(ctx, req, in, &out, &errs)
		return err
	})
	if err != nil {
		c.Fatalf("Exec of a command that ends with its input: %v", err)
	}
	return status, out.String(), errs.String()
}

func checkExecStreams(c *computeRun) {
	const input = "a\r\n\x00\x04\xff\nb"
	status, stdout, stderr := c.exec(sdk.ExecRequest{Command: shellCommand(`cat; echo "$GREETING" >&2; exit 7`)}, input)
	wantField(c, "ExecResponse.code", status, 7)
	wantField(c, "ExecResponse.data of a command that copies ExecRequest.data", stdout, input)
	wantField(c, "the data with ExecResponse.stderr", stderr, "hello\n")
}

func checkExecUser(c *computeRun) {
	_, stdout, _ := c.exec(sdk.ExecRequest{Command: shellCommand("id -u"), User: "65534"}, "")
	wantField(c, "the user of a command with ExecRequest.user", stdout, "65534\n")
}

func checkExecTerminal(c *computeRun) {
	executor := optional[sdk.Executor](c, sdk.CapExec)
	req := sdk.ExecRequest{ID: c.startIdle().ID, Command: shellCommand(terminalScript), Terminal: true}
	c.wantTerminal("Exec", func(ctx context.Context, out io.Writer) error {
		_, err := executor.Exec(ctx, req, terminalInput(), out, io.Discard)
		return err
	})
}
