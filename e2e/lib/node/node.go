package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/core/api/client"
)

// Options is the configuration of an instard.
type Options struct {
	Bin     string   // the folder with the binaries
	DataDir string   // short, because of the unix sockets in it; see TempDir
	Config  string   // the configuration file; empty: -dev
	Args    []string // additional arguments

	// Wrap changes the command line, for example to run it in a network namespace. nil: no change.
	Wrap func(command []string) []string

	waits bool // the node will join a cluster later: Start returns when it responds
}

// Node is an instard, which may be stopped.
type Node struct {
	options Options
	API     *client.Client
	Address string // for -address and INSTAR_ADDR

	// FirstAnswer is the time from exec to the first response at the last start.
	FirstAnswer time.Duration

	member  bool // it has been ready before
	anyhow  bool // a response is sufficient
	process *exec.Cmd
	ended   chan error // gets the exit of the process once
}

// TempDir creates a folder for a data directory. Its path is short because of the sockets in it, and other users can
// access it, because instances run as other users.
func TempDir() (string, error) {
	dir, err := os.MkdirTemp("", "instar-")
	if err != nil {
		return "", err
	}
	return dir, os.Chmod(dir, 0o711)
}

// New returns a node that has not been started.
func New(options Options) (*Node, error) {
	address := "unix://" + filepath.Join(options.DataDir, "instar.sock")
	api, err := client.New(address)
	if err != nil {
		return nil, err
	}
	return &Node{options: options, Address: address, API: api}, nil
}

// Start starts instard and waits until it is ready. If there is an error, it still returns the node if something must
// be torn down.
func Start(ctx context.Context, options Options) (*Node, error) {
	n, err := New(options)
	if err != nil {
		return nil, err
	}
	err = n.Start(ctx)
	return n, err
}

// DataDir returns the data directory of the node.
func (n *Node) DataDir() string { return n.options.DataDir }

// LogPath returns the path of the log of instard.
func (n *Node) LogPath() string { return n.options.DataDir + ".log" }

// Start starts instard again after Stop or Kill, and waits until it responds.
func (n *Node) Start(ctx context.Context) error {
	log, err := os.OpenFile(n.LogPath(), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the process has its own copy
	mode := []string{"-dev"}
	if n.options.Config != "" {
		mode = []string{"-config", n.options.Config}
	}
	command := slices.Concat([]string{filepath.Join(n.options.Bin, "instard")}, mode,
		[]string{"-data-dir", n.options.DataDir}, n.options.Args)
	if n.options.Wrap != nil {
		command = n.options.Wrap(command)
	}
	n.process = exec.Command(command[0], command[1:]...)
	n.process.Stdout, n.process.Stderr = log, log
	// The default certificate authority of instard is a real one. No test may contact it.
	n.process.Env = append(os.Environ(), "HTTPS_PROXY=http://127.0.0.1:1", "NO_PROXY=10.0.0.0/8,127.0.0.0/8,localhost")
	n.process.Env = append(n.process.Env, "INSTAR_TEST_STRICT_LOOPS=1") // an undeclared write of a loop ends the daemon
	n.process.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}         // an interrupt in the terminal must not reach it
	began := time.Now()
	if err := n.process.Start(); err != nil {
		return err
	}
	n.ended = make(chan error, 1)
	go func(process *exec.Cmd, ended chan error) { ended <- process.Wait() }(n.process, n.ended)
	return n.awaitReady(ctx, began)
}

// startLimit is the time limit for instard to become ready, also on a busy machine.
const startLimit = 3 * time.Minute

func (n *Node) awaitReady(ctx context.Context, began time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for n.FirstAnswer = 0; ; {
		health, err := n.API.Health(ctx)
		if err == nil && n.FirstAnswer == 0 {
			n.FirstAnswer = time.Since(began)
		}
		if err == nil &&
			(health.Ready || n.anyhow || n.options.waits && !n.member && strings.Contains(health.Waiting, "cluster join")) {
			n.member = health.Ready
			return nil
		}
		select {
		case end := <-n.ended:
			n.ended <- end
			return fmt.Errorf("instard ended at its start: %w\n%s", orEnded(end), n.Log(20))
		case <-ctx.Done():
			return fmt.Errorf("instard was not ready within %s: %w\n%s", startLimit, errors.Join(ctx.Err(), err), n.Log(20))
		case <-tick.C:
		}
	}
}

// StartAgain starts instard again and returns when it responds, ready or not. Without a quorum, no node becomes
// ready.
func (n *Node) StartAgain(ctx context.Context) error {
	n.options.waits = true
	n.anyhow = true
	defer func() { n.anyhow = false }()
	return n.Start(ctx)
}

// AwaitReady waits until the node has caught up and accepts writes.
func (n *Node) AwaitReady(ctx context.Context) error {
	return await(ctx, "instard is ready", func() bool {
		health, err := n.API.Health(ctx)
		n.member = n.member || err == nil && health.Ready
		return err == nil && health.Ready
	})
}

// orEnded returns an error also for the exit status 0.
func orEnded(end error) error {
	if end == nil {
		return errors.New("exit status 0")
	}
	return end
}

// Pid returns the process id of the daemon.
func (n *Node) Pid() int { return n.process.Process.Pid }

// Running reports whether the process has been started and has not exited.
func (n *Node) Running() bool {
	if n.process == nil || n.ended == nil {
		return false
	}
	select {
	case end := <-n.ended:
		n.ended <- end
		return false
	default:
		return true
	}
}

// Pause pauses the process (SIGSTOP), and Continue continues it. Both do nothing if it does not run.
func (n *Node) Pause() error { return n.signal(syscall.SIGSTOP) }

// Continue continues a paused process.
func (n *Node) Continue() error { return n.signal(syscall.SIGCONT) }

func (n *Node) signal(s syscall.Signal) error {
	if !n.Running() {
		return nil
	}
	if err := n.process.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return nil
}

// Restart stops the daemon with SIGTERM and starts it again.
func (n *Node) Restart(ctx context.Context) error {
	if err := n.Stop(ctx); err != nil {
		return err
	}
	return n.Start(ctx)
}

// Use sets the folder with the binaries for the next start, as in an upgrade.
func (n *Node) Use(bin string) { n.options.Bin = bin }

// Kill kills only the daemon.
func (n *Node) Kill() error {
	if err := n.process.Process.Kill(); err != nil {
		return err
	}
	end := <-n.ended
	n.ended <- end
	return nil
}

// Stop stops the daemon with SIGTERM. Drivers and instances keep running.
func (n *Node) Stop(ctx context.Context) error {
	if n.process == nil || n.process.Process == nil {
		return nil // it has not been started
	}
	if err := n.process.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	select {
	case end := <-n.ended:
		n.ended <- end
		if end != nil {
			return fmt.Errorf("instard has not stopped in order: %w\n%s", end, n.Log(20))
		}
		return nil
	case <-ctx.Done():
		return errors.Join(fmt.Errorf("instard did not stop: %w", ctx.Err()), n.Kill())
	}
}

// Teardown stops the daemon if it runs, and then all instances and drivers of its data directory.
func (n *Node) Teardown(ctx context.Context) error {
	stopped := n.Stop(ctx)
	args := []string{"teardown", "-yes", "-data-dir", n.options.DataDir}
	out, err := exec.CommandContext(ctx, n.Binary("instard"), args...).CombinedOutput()
	if err == nil && strings.Contains(string(out), "add -shared") { // earlier versions do not have the flag
		out, err = exec.CommandContext(ctx, n.Binary("instard"), append(args, "-shared")...).CombinedOutput()
	}
	if err != nil {
		err = fmt.Errorf("instard teardown: %w\n%s", err, out)
	}
	var exit *exec.ExitError
	if errors.As(stopped, &exit) && exit.ExitCode() == -1 {
		stopped = nil // it was killed on purpose
	}
	n.API.Close()
	return errors.Join(stopped, err)
}

// Log returns the last lines of the log of the daemon.
func (n *Node) Log(lines int) string {
	data, err := os.ReadFile(n.LogPath())
	if err != nil {
		return err.Error()
	}
	all := strings.Split(strings.TrimSpace(string(data)), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// CLI runs the client with this daemon and returns its output.
func (n *Node) CLI(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, n.Binary("instar"), args...)
	cmd.Env = n.Environment()
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// Binary returns the path of a binary.
func (n *Node) Binary(name string) string { return filepath.Join(n.options.Bin, name) }

// Environment returns the environment of the test, with the address of this daemon for the client. The client
// must not look for images in the engine of this machine.
func (n *Node) Environment() []string {
	none := "unix://" + filepath.Join(n.DataDir(), "no-engine")
	return append(os.Environ(), client.EnvAddress+"="+n.Address, "DOCKER_HOST="+none, "DOCKER_CONTEXT=",
		"CONTAINER_HOST="+none)
}

// EnvironmentWith is Environment with a token. Without one, the client acts as the user of the test.
func (n *Node) EnvironmentWith(token string) []string {
	if token == "" {
		return n.Environment()
	}
	return append(n.Environment(), "INSTAR_TOKEN="+token)
}
