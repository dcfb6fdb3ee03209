package process

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/instarhq/instar/plugins/compute/process/launch"
	"github.com/instarhq/instar/sdk"
)

var _ sdk.Executor = (*target)(nil)

// openPipes returns both ends of the three pipes of a session. They belong to the program's user, because scripts open
// /dev/stdin and /dev/stdout again.
func openPipes(uid, gid *int) (own, program *launch.Session, err error) {
	own, program = &launch.Session{}, &launch.Session{}
	open := func(read, write **os.File) {
		if err == nil {
			*read, *write, err = os.Pipe()
		}
		if err == nil && uid != nil && gid != nil {
			err = (*read).Chown(*uid, *gid)
		}
	}

	open(&program.In, &own.In)
	open(&own.Out, &program.Out)
	open(&own.Err, &program.Err)
	if err != nil {
		_, _ = own.Close(), program.Close() // some were not opened
		return nil, nil, fmt.Errorf("open the pipes of a session: %w", err)
	}
	return own, program, nil
}

// closePipes ends a session with pipes. A program that still runs is killed first: it would take the end of its input
// for the end of a dump, and commit half of it.
func (t *target) closePipes(i *instance, pipes *launch.Session) {
	if i.running() {
		if err := i.killAll(context.WithoutCancel(t.Calls.Context())); err != nil {
			t.logger.Warn("cannot end a program after its session", "instance", i.rec.ID, "error", err)
		}
	}
	_ = pipes.Close() // the input may be closed already
}

// Exec implements sdk.Executor, for instances with pipes. The driver runs no other commands in instances.
func (t *target) Exec(
	ctx context.Context, req sdk.ExecRequest, in <-chan sdk.TerminalInput, stdout, stderr io.Writer,
) (int, error) {
	if !req.Attach {
		return 0, sdk.Unsupported("this driver does not run commands in instances")
	}
	i, err := t.find(req.ID)
	if err != nil {
		return 0, err
	}
	pipes := t.terminals.take(req.ID)
	if pipes == nil {
		return 0, sdk.Conflict("instance %s has no pipes, or they are already in use", req.ID)
	}
	defer t.hangUp(i, pipes)
	if pipes.IsTerminal {
		return 0, sdk.Conflict("instance %s has a terminal, and no pipes", req.ID)
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go feedPipe(ctx, pipes.In, in)

	var copies sync.WaitGroup
	var writing sync.Mutex
	for from, to := range map[*os.File]io.Writer{pipes.Out: stdout, pipes.Err: stderr} {
		copies.Go(func() {
			defer context.AfterFunc(ctx, func() { _ = from.SetReadDeadline(time.Now()) })()
			if _, err := io.Copy(lockedWriter{&writing, to}, from); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
				cancel(err)
			}
		})
	}
	copies.Wait()

	// A program may close its output, and go on reading.
	select {
	case <-i.ended:
	case <-ctx.Done():
	}
	return 0, context.Cause(ctx)
}

// feedPipe passes the input on, and closes the pipe only at the declared end of the input.
func feedPipe(ctx context.Context, pipe *os.File, in <-chan sdk.TerminalInput) {
	for {
		select {
		case input, open := <-in:
			if !open {
				_ = pipe.Close()
				return
			}
			_, _ = pipe.Write(input.Data) // a program may end without reading everything
		case <-ctx.Done():
			return
		}
	}
}

// lockedWriter lets several writers make one write at a time.
type lockedWriter struct {
	mu *sync.Mutex
	to io.Writer
}

// Write implements io.Writer.
func (w lockedWriter) Write(data []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.to.Write(data)
}
