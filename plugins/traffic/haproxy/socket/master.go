package socket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// exchangeTimeout is how long HAProxy may take to answer. It usually needs less than a millisecond.
const exchangeTimeout = 5 * time.Second

// LineLimit keeps a line of commands, or a payload, below HAProxy's smallest usual buffer (tune.bufsize, 16 KiB).
const LineLimit = 8 << 10

// Master is HAProxy's master process, reached through its socket (haproxy -W -S PATH).
type Master struct {
	Path string
	// Seen, if not nil, has the process id of the master. If that process exists and does not listen, it is reloading,
	// and the client waits: the master executes its program again, which opens the socket after it has read the
	// configuration.
	Seen *atomic.Int64
	// Turns, if not nil, bounds the number of concurrent exchanges: the master serves only ten clients at a time.
	Turns chan struct{}
}

// Worker is one worker process of a master.
type Worker struct {
	PID     int
	Old     bool // replaced by a reload: it finishes its requests and gets no new ones
	Version string
}

// ErrAbsent means that HAProxy does not run, or has no master socket.
var ErrAbsent = errors.New("HAProxy cannot be reached")

// ErrCut means that HAProxy closed the connection before it had answered every command, or that the worker has ended.
// Both happen during a reload. It is unknown which commands have taken effect.
var ErrCut = errors.New("HAProxy closed the connection before its answer was complete")

// exchange writes text to the socket and reads until HAProxy closes.
func (m Master) exchange(ctx context.Context, text string) (string, error) {
	if m.Turns != nil {
		select {
		case m.Turns <- struct{}{}:
			defer func() { <-m.Turns }()
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	conn, err := m.dial(ctx)
	if err != nil {
		return "", m.explainDial(err)
	}
	defer func() { _ = conn.Close() }() // all has been read by then
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if _, err := io.WriteString(conn, text); err != nil {
		return "", m.explainExchange(ctx, err)
	}
	// The master keeps the connection open for more commands until its client closes its side.
	if err := conn.(*net.UnixConn).CloseWrite(); err != nil && !errors.Is(err, syscall.ENOTCONN) {
		return "", m.explainExchange(ctx, err)
	}
	answer, err := io.ReadAll(conn)
	if err != nil {
		return "", m.explainExchange(ctx, err)
	}
	return string(answer), nil
}

func (m Master) dial(ctx context.Context) (net.Conn, error) {
	for {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", m.Path)
		if !errors.Is(err, syscall.ECONNREFUSED) || !m.isAlive() {
			return conn, err
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return nil, err
		}
	}
}

// isAlive reports whether the process of the last known master still exists.
func (m Master) isAlive() bool {
	if m.Seen == nil || m.Seen.Load() <= 0 {
		return false
	}
	return !errors.Is(syscall.Kill(int(m.Seen.Load()), 0), syscall.ESRCH)
}

func (m Master) explainExchange(ctx context.Context, err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("HAProxy does not answer at %s within %s: is it stopped or overloaded?", m.Path, exchangeTimeout)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) {
		return fmt.Errorf("%w: master socket %s: %w", ErrCut, m.Path, err)
	}
	return fmt.Errorf("HAProxy's master socket %s: %w", m.Path, err)
}

func (m Master) explainDial(err error) error {
	switch {
	case errors.Is(err, syscall.ENOENT):
		return fmt.Errorf("%w: no master socket at %s; HAProxy does not run, or runs without -W -S %s",
			ErrAbsent, m.Path, m.Path)
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%w: no process listens on the master socket %s", ErrAbsent, m.Path)
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("no permission for the master socket %s: run the driver as its owner, or start HAProxy "+
			"with -S %s,mode,660,gid,GROUP", m.Path, m.Path)
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("HAProxy does not take connections at %s within %s: is it stopped or overloaded?",
			m.Path, exchangeTimeout)
	}
	return fmt.Errorf("HAProxy's master socket %s: %w", m.Path, err)
}

// Ask sends commands to one worker and returns one answer for each.
func (m Master) Ask(ctx context.Context, pid int, commands ...string) ([]string, error) {
	var answers []string
	for len(commands) > 0 {
		var line strings.Builder
		n := 0
		for ; n < len(commands) && (n == 0 || line.Len()+len(commands[n]) < LineLimit); n++ {
			fmt.Fprintf(&line, "@!%d %s; ", pid, commands[n])
		}
		text, err := m.exchange(ctx, strings.TrimSuffix(line.String(), "; ")+"\n")
		if err != nil {
			return nil, err
		}
		some, err := split(text, n)
		if err != nil {
			return nil, fmt.Errorf("HAProxy's worker %d: %w", pid, err)
		}
		answers = append(answers, some...)
		commands = commands[n:]
	}
	return answers, nil
}

// Send sends a command with lines of payload to one worker.
func (m Master) Send(ctx context.Context, pid int, command, payload string) (string, error) {
	text, err := m.exchange(ctx, fmt.Sprintf("@!%d %s <<\n%s\n", pid, command, payload))
	if err != nil {
		return "", err
	}
	answers, err := split(text, 1)
	if err != nil {
		return "", fmt.Errorf("HAProxy's worker %d: %w", pid, err)
	}
	return answers[0], nil
}

// split separates the answers to n commands. Each ends with an empty line.
func split(text string, n int) ([]string, error) {
	if strings.Contains(text, "Can't find the target") || strings.Contains(text, "Can't connect to the target") {
		return nil, fmt.Errorf("%w: it has ended", ErrCut)
	}
	if strings.HasPrefix(text, "Permission denied") || strings.Contains(text, "\nPermission denied") {
		return nil, errors.New(
			"permission denied: the master socket needs level admin, which it has unless -S says otherwise")
	}
	var answers []string
	var lines []string
	for line := range strings.Lines(text) {
		if line == "\n" {
			answers = append(answers, strings.Join(lines, ""))
			lines = nil
			continue
		}
		lines = append(lines, line)
	}
	if len(lines) > 0 {
		answers = append(answers, strings.Join(lines, ""))
	}
	if len(answers) < n {
		return nil, fmt.Errorf("%w: %d answers to %d commands: %.200q", ErrCut, len(answers), n, text)
	}
	if len(answers) > n {
		return nil, fmt.Errorf("%d answers to %d commands: %.200q", len(answers), n, text)
	}
	return answers, nil
}
