package guard

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// processName is argument 0 of a guard. Argument 1 is its lease.
	processName = "instar-guard"
	// ownBinary is the running binary, even if its file was replaced.
	ownBinary = "/proc/self/exe"
	// pollEvery is how often a guard reads its lease.
	pollEvery = 100 * time.Millisecond
)

// The guard runs before main, in every program that can freeze, including tests.
func init() {
	if len(os.Args) < 2 || os.Args[0] != processName {
		return
	}
	run := runGuard
	if slices.Contains(os.Args[2:], fenceArgument) {
		run = runFence
	}
	if run(os.Args[1]) != nil {
		os.Exit(1)
	}
	os.Exit(0)
}

// runGuard writes one byte when it is ready. It thaws when the lease expires, its input ends, or it gets a signal.
func runGuard(path string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	defer stop()
	file, err := openLease(path)
	if err != nil {
		return err
	}
	held, err := readLease(file)
	if err != nil {
		return err
	}
	if _, err := os.Stdout.WriteString("\n"); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, os.Stdin) // ends with the freezing process
	}()
	for SinceBoot() < held.Deadline && retry.Pause(ctx, pollEvery) == nil {
		if renewed, err := readLease(file); err == nil { // else it is being written
			held.Deadline = renewed.Deadline
		}
	}
	if err := thaw(held.Cgroup); err != nil {
		return err
	}
	return os.Remove(path)
}

// process is a running guard.
type process struct {
	cmd   *exec.Cmd
	input io.Closer
	ended chan struct{}
}

// startGuard starts the guard of a lease in a session of its own, and returns when it is ready.
func startGuard(ctx context.Context, args ...string) (*process, error) {
	cmd := &exec.Cmd{
		Path: ownBinary, Args: append([]string{processName}, args...), Env: []string{"GOMAXPROCS=1"}, Dir: "/",
		SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return nil, errors.Join(err, input.Close())
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the guard: %w", err)
	}
	p := &process{cmd: cmd, input: input, ended: make(chan struct{})}
	defer context.AfterFunc(ctx, p.kill)()
	if _, err := output.Read(make([]byte, 1)); err != nil {
		return nil, fmt.Errorf("the guard has ended at its start: %w", errors.Join(cmd.Wait(), context.Cause(ctx)))
	}
	go func() {
		defer close(p.ended)
		_ = cmd.Wait() // any end has the same consequence
	}()
	return p, nil
}

func (p *process) kill() { _ = p.cmd.Process.Kill() } // fails if it has ended
