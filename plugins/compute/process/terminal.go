package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/plugins/compute/process/launch"
	"github.com/instarhq/instar/sdk"
)

const (
	// attachWithin is how long an instance waits for Attach after its start. hangUpGrace is how long its program may
	// take to end after the session.
	attachWithin = time.Minute
	hangUpGrace  = 10 * time.Second
)

var _ sdk.Attacher = (*target)(nil)

// terminals has the driver's ends of terminals and pipes that wait for Attach, by the instance's id. When the
// driver's process ends, the kernel sends SIGHUP to their programs.
type terminals struct {
	mu   sync.Mutex
	free map[string]*launch.Session
}

// put adds a terminal.
func (t *terminals) put(id string, terminal *launch.Session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.free == nil {
		t.free = map[string]*launch.Session{}
	}
	t.free[id] = terminal
}

// take returns the terminal of an instance to the first caller. It returns nil if there is none, or it was taken.
func (t *terminals) take(id string) *launch.Session {
	t.mu.Lock()
	defer t.mu.Unlock()
	terminal := t.free[id]
	delete(t.free, id)
	return terminal
}

// openTerminal opens a pseudo-terminal. The slave is for the program and belongs to its user.
func openTerminal(uid, gid *int) (master, slave *os.File, err error) {
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("open a terminal: %w", err)
	}
	master = os.NewFile(uintptr(fd), "terminal")
	slave, err = otherSide(fd)
	if err == nil && uid != nil && gid != nil { // programs may open it again
		if err = slave.Chown(*uid, *gid); err != nil {
			err = errors.Join(err, slave.Close())
		}
	}
	if err != nil {
		return nil, nil, errors.Join(err, master.Close())
	}
	return master, slave, nil
}

func otherSide(master int) (*os.File, error) {
	if err := unix.IoctlSetPointerInt(master, unix.TIOCSPTLCK, 0); err != nil {
		return nil, fmt.Errorf("unlock a terminal: %w", err)
	}
	number, err := unix.IoctlGetInt(master, unix.TIOCGPTN)
	if err != nil {
		return nil, fmt.Errorf("find the slave of a terminal: %w", err)
	}
	path := fmt.Sprintf("/dev/pts/%d", number)
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return os.NewFile(uintptr(fd), path), nil
}

// sessionFor opens the terminal or the pipes of an instance before its start, and returns the program's ends.
func (t *target) sessionFor(i *instance, isPiped bool) (*launch.Session, error) {
	open := openTerminalSession
	if isPiped {
		open = openPipes
	}
	own, program, err := open(i.rec.Plan.UID, i.rec.Plan.GID)
	if err != nil {
		return nil, err
	}

	t.terminals.put(i.rec.ID, own)
	t.waiters.Go(func() {
		timer := time.NewTimer(attachWithin)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-t.Calls.Context().Done():
		}
		if late := t.terminals.take(i.rec.ID); late != nil {
			t.hangUp(i, late)
		}
	})
	return program, nil
}

func openTerminalSession(uid, gid *int) (own, program *launch.Session, err error) {
	master, slave, err := openTerminal(uid, gid)
	sessionOf := func(f *os.File) *launch.Session { return &launch.Session{In: f, Out: f, Err: f, IsTerminal: true} }
	return sessionOf(master), sessionOf(slave), err
}

// hangUp closes the terminal of an instance, and kills the program if it does not end.
func (t *target) hangUp(i *instance, terminal *launch.Session) {
	if !terminal.IsTerminal {
		t.closePipes(i, terminal)
		return
	}
	if err := terminal.Close(); err != nil {
		t.logger.Warn("cannot close a terminal", "instance", i.rec.ID, "error", err)
	}
	t.endSession(i)
}

// endSession kills the program of an instance after its terminal was closed, if it does not end within hangUpGrace.
func (t *target) endSession(i *instance) {
	t.waiters.Go(func() {
		timer := time.NewTimer(hangUpGrace)
		defer timer.Stop()
		select {
		case <-i.ended:
			return
		case <-t.Calls.Context().Done():
			return // the next process does it
		case <-timer.C:
		}
		if !i.running() {
			return
		}
		if err := i.killAll(t.Calls.Context()); err != nil && t.Calls.Context().Err() == nil {
			t.logger.Warn("cannot end a program after its terminal session", "instance", i.rec.ID, "error", err)
		}
	})
}

// Attach implements sdk.Attacher.
func (t *target) Attach(ctx context.Context, id string, in <-chan sdk.TerminalInput, out func([]byte) error) error {
	i, err := t.find(id)
	if err != nil {
		return err
	}
	session := t.terminals.take(id)
	if session == nil {
		return sdk.Conflict("instance %s has no terminal, or it is already in use", id)
	}
	defer t.hangUp(i, session)
	if !session.IsTerminal {
		return sdk.Conflict("instance %s has pipes, and no terminal", id)
	}

	terminal := session.In
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = terminal.SetReadDeadline(time.Now()) }) // ends the loop below
	defer stop()
	go forwardInput(ctx, terminal, in)
	for buffer := make([]byte, 32<<10); ; {
		n, err := terminal.Read(buffer)
		if n > 0 {
			if err := out(buffer[:n]); err != nil {
				return err
			}
		}
		if err != nil {
			return context.Cause(ctx) // nil: the program has ended
		}
	}
}

// forwardInput forwards the user's input until ctx ends or the terminal is closed.
func forwardInput(ctx context.Context, terminal *os.File, in <-chan sdk.TerminalInput) {
	for {
		select {
		case typed := <-in:
			if typed.Rows > 0 && typed.Columns > 0 {
				resize(terminal, typed.Rows, typed.Columns)
			}
			if len(typed.Data) > 0 {
				if _, err := terminal.Write(typed.Data); err != nil {
					return
				}
			}
		case <-ctx.Done():
			return
		}
	}
}

func resize(terminal *os.File, rows, columns int) {
	raw, err := terminal.SyscallConn()
	if err != nil {
		return
	}
	size := &unix.Winsize{Row: uint16(min(rows, 1<<15)), Col: uint16(min(columns, 1<<15))} //nolint:gosec // bounded
	_ = raw.Control(func(fd uintptr) { _ = unix.IoctlSetWinsize(int(fd), unix.TIOCSWINSZ, size) })
}
