package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

var _ sdk.Executor = (*target)(nil)

// neverTyped replaces the keys at which the engine detaches from a command. They cannot be switched off.
const neverTyped = "ctrl-^,i,ctrl-_,n,ctrl-^,s,ctrl-_,t,ctrl-^,a,ctrl-_,r"

// execution is a command that Exec has started.
type execution struct {
	client.HijackedResponse
	id, container string
}

// Exec implements sdk.Executor.
func (t *target) Exec(
	ctx context.Context, req sdk.ExecRequest, in <-chan sdk.TerminalInput, stdout, stderr io.Writer,
) (int, error) {
	if req.Attach {
		return 0, t.attachPipes(ctx, req.ID, in, stdout, stderr)
	}

	e, err := t.startExec(ctx, req)
	if err != nil {
		return 0, err
	}
	defer t.readSoon(e.container)
	defer t.comparisons.expire(e.container)
	defer e.Close()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go t.feedExec(ctx, e, in)

	code, err := t.followExec(ctx, e, req.Terminal, stdout, stderr)
	if err != nil {
		// Before the connection is closed, which the command would take for the end of its input.
		t.killExec(context.WithoutCancel(ctx), e)
	}
	return code, err
}

func (t *target) startExec(ctx context.Context, req sdk.ExecRequest) (*execution, error) {
	if len(req.Command) == 0 || req.Command[0] == "" {
		return nil, sdk.InvalidConfig("command", "required: a program and its arguments")
	}
	c, err := t.find(ctx, req.ID)
	if err != nil {
		return nil, err
	}
	if !c.State.Running {
		return nil, sdk.NotFound("instance %s does not run", req.ID)
	}

	// The next Inspect must compare the files, even if the engine's event is late.
	err = t.changeRecord(req.ID, func(r *record) { r.Entered = cmp.Or(r.Entered, time.Now().UTC()) })
	if err != nil { // a full disk must not prevent the command that makes room
		t.logger.Warn("cannot record that a command was run in an instance", "instance", req.ID, "error", err)
	}

	keys, err := t.keysForData(ctx)
	if err != nil {
		return nil, err
	}

	e := &execution{container: c.ID}
	err = t.engine.call(ctx, changeTimeout, "start a command in instance "+req.ID,
		func(ctx context.Context, api *client.Client) error {
			made, err := api.ExecCreate(ctx, c.ID, client.ExecCreateOptions{
				Cmd: req.Command, User: req.User, TTY: req.Terminal, DetachKeys: keys,
				AttachStdin: true, AttachStdout: true, AttachStderr: true,
			})
			if err != nil {
				return err
			}
			attached, err := api.ExecAttach(ctx, made.ID, client.ExecAttachOptions{TTY: req.Terminal})
			e.id, e.HijackedResponse = made.ID, attached.HijackedResponse
			return err
		})
	return e, err
}

// keysForData returns the detach keys for input that may have any bytes.
func (t *target) keysForData(ctx context.Context) (string, error) {
	isPodman, err := t.isPodman(ctx)
	if isPodman {
		return "", err // Podman would return them in the status, in a form that the client cannot read
	}
	return neverTyped, err
}

// feedExec passes the input on. It ignores errors: a command may end without reading everything.
func (t *target) feedExec(ctx context.Context, e *execution, in <-chan sdk.TerminalInput) {
	for {
		select {
		case input, open := <-in:
			if !open {
				_ = e.CloseWrite()
				return
			}
			if input.Rows > 0 && input.Columns > 0 {
				size := client.ExecResizeOptions{Height: uint(input.Rows), Width: uint(input.Columns)}
				_ = t.engine.call(ctx, readTimeout, "resize a terminal", func(ctx context.Context, api *client.Client) error {
					_, err := api.ExecResize(ctx, e.id, size)
					return err
				})
			}
			_, _ = e.Conn.Write(input.Data)
		case <-ctx.Done():
			return
		}
	}
}

// followExec passes the output on, and returns the exit status.
func (t *target) followExec(ctx context.Context, e *execution, isTerminal bool, stdout, stderr io.Writer) (int, error) {
	output := readAhead(ctx, e.Reader, func() bool {
		status, err := t.execStatus(ctx, e.id, askEvery) // a newer engine does not answer while it ends a command
		return err == nil && status.Running
	})

	if err := t.copyOutput(output, isTerminal, stdout, stderr); err != nil {
		return 0, err
	}
	return t.awaitExit(ctx, e.id)
}

// copyOutput passes the output of a program on, until its end.
func (t *target) copyOutput(output io.Reader, isTerminal bool, stdout, stderr io.Writer) (err error) {
	if isTerminal {
		_, err = io.Copy(stdout, output)
	} else {
		_, err = stdcopy.StdCopy(stdout, stderr, output)
	}

	// A unix socket is reset after all output if the command has not read all input.
	if errors.Is(err, unix.ECONNRESET) && t.isLocal() {
		return nil
	}
	return err
}

func (t *target) execStatus(ctx context.Context, id string, limit time.Duration) (client.ExecInspectResult, error) {
	var status client.ExecInspectResult
	err := t.engine.call(ctx, limit, "read the status of a command",
		func(ctx context.Context, api *client.Client) (err error) {
			status, err = api.ExecInspect(ctx, id, client.ExecInspectOptions{})
			return err
		})
	return status, err
}

// exitPause is the pause before the engine is asked again for the status of a command whose output has ended.
var exitPause = retry.Backoff{First: 5 * time.Millisecond, Most: time.Second}

// awaitExit returns the exit status of a command.
func (t *target) awaitExit(ctx context.Context, id string) (int, error) {
	for pause := exitPause; ; {
		status, err := t.execStatus(ctx, id, readTimeout)
		if err != nil || !status.Running {
			return status.ExitCode, err
		}
		if err := pause.Wait(ctx); err != nil {
			return 0, err
		}
	}
}

// killExec kills a command with its process group. The engine has no call for that, so it works only on this machine.
func (t *target) killExec(ctx context.Context, e *execution) {
	ctx, cancel := context.WithTimeout(ctx, cleanUpTimeout)
	defer cancel()

	// The engine learns the number of the process some time after its start.
	status, err := t.execStatus(ctx, e.id, readTimeout)
	for status.Running && status.PID == 0 && retry.Pause(ctx, shortPause) == nil {
		status, err = t.execStatus(ctx, e.id, readTimeout)
	}
	if err != nil || !status.Running || status.PID <= 1 {
		return
	}

	// The number is that of another process if the engine is remote, or has another namespace.
	groups, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", status.PID))
	if !strings.Contains(string(groups), e.container) {
		t.logger.Warn("a command continues without its client", "container", e.container)
		return
	}
	if unix.Kill(-status.PID, unix.SIGKILL) != nil && unix.Kill(status.PID, unix.SIGKILL) != nil {
		t.logger.Warn("cannot kill a command whose client has gone", "container", e.container)
	}
}
