package launch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-plugin/runner"
)

// child implements go-plugin's interface for a child process. In contrast to go-plugin's own runner, standard error is
// a file from the start, and the exit is detected even if a grandchild keeps standard output open.
type child struct {
	cmd    *exec.Cmd
	stdout *os.File
	done   chan struct{} // closed when the process has ended and was waited for

	mu     sync.Mutex // guards the start against a kill
	killed bool
}

var _ runner.Runner = (*child)(nil)

func newChild(cmd *exec.Cmd, logPath string) (*child, error) {
	log, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("log file: %w", err)
	}
	cmd.Stderr = log
	// With its own session it gets neither a terminal's Ctrl-C nor the hang-up of the daemon's session.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return &child{cmd: cmd, done: make(chan struct{})}, nil
}

// Start implements runner.Runner.
func (c *child) Start(context.Context) error {
	defer closeFile(c.cmd.Stderr)
	r, w, err := os.Pipe()
	if err != nil {
		return fmt.Errorf("pipe for the handshake: %w", err)
	}
	defer func() { _ = w.Close() }() // the child has its own copy
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stdout, c.cmd.Stdout = r, w
	if c.killed {
		err = errors.New("cancelled before the start")
	} else {
		err = c.cmd.Start()
	}
	if err != nil {
		_ = r.Close()
		return err
	}
	go c.wait()
	return nil
}

func (c *child) wait() {
	_ = c.cmd.Wait() // exit reads the result from the process state
	close(c.done)
	// Give go-plugin time to read the rest of the pipe, which may explain the exit.
	time.AfterFunc(time.Second, func() { _ = c.stdout.Close() })
}

func closeFile(w io.Writer) {
	if f, ok := w.(*os.File); ok {
		_ = f.Close() // opened for the child, which has its own copy
	}
}

func (c *child) pid() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cmd.Process == nil {
		return 0
	}
	return c.cmd.Process.Pid
}

// kill kills the process and waits for its end. If it was not started yet, it never will be.
func (c *child) kill() {
	c.mu.Lock()
	c.killed = true
	started := c.cmd.Process != nil
	c.mu.Unlock()
	if !started {
		return
	}
	_ = c.cmd.Process.Kill() // fails only if it has ended already
	<-c.done
}

// exit describes how the process has ended. It is empty while the process runs.
func (c *child) exit() string {
	select {
	case <-c.done:
		return c.cmd.ProcessState.String()
	default:
		return ""
	}
}

// Wait implements runner.Runner.
func (c *child) Wait(ctx context.Context) error {
	select {
	case <-c.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Kill implements runner.Runner; go-plugin calls it when the handshake fails.
func (c *child) Kill(context.Context) error {
	c.kill()
	return nil
}

// Stdout implements runner.Runner.
func (c *child) Stdout() io.ReadCloser { return c.stdout }

// Stderr implements runner.Runner; standard error goes to the log file.
func (c *child) Stderr() io.ReadCloser { return io.NopCloser(strings.NewReader("")) }

// Name implements runner.Runner.
func (c *child) Name() string { return c.cmd.Path }

// ID implements runner.Runner.
func (c *child) ID() string { return strconv.Itoa(c.pid()) }

// Diagnose implements runner.Runner. StartError has the process's output instead.
func (c *child) Diagnose(context.Context) string { return "" }

// PluginToHost implements runner.AddrTranslator.
func (c *child) PluginToHost(network, addr string) (string, string, error) { return network, addr, nil }

// HostToPlugin implements runner.AddrTranslator.
func (c *child) HostToPlugin(network, addr string) (string, string, error) { return network, addr, nil }
