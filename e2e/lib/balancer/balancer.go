// Package balancer runs a real HAProxy for tests and benchmarks, set up as for the driver haproxy: with its own
// configuration, a directory for the generated part, and a master socket.
package balancer

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
)

// EnvProgram is the environment variable with the path of another HAProxy.
const EnvProgram = "INSTAR_TEST_HAPROXY"

// config is the administrator's part of the configuration. It disables the certificate authorities of the machine:
// reading them takes most of the start time of HAProxy 2.6 and later, and a reload starts HAProxy three times.
const config = `
global
    maxconn 4000
    nbthread 2
.if version_atleast(2.6)
    httpclient.ssl.verify none
.endif
defaults
    mode http
    timeout connect 1s
    timeout client 1s
    timeout server 1s
`

// Balancer is an HAProxy, which may be stopped.
type Balancer struct {
	dir     string
	process *exec.Cmd
	ended   chan struct{}

	mu  sync.Mutex
	log bytes.Buffer
}

// New creates the files of an HAProxy and starts it.
func New(ctx context.Context) (*Balancer, error) {
	b, err := Make()
	if err != nil {
		return b, err
	}
	err = b.Start(ctx)
	return b, err
}

// Make creates the files of an HAProxy without starting it.
func Make() (*Balancer, error) {
	dir, err := os.MkdirTemp("", "instar-ha-") // short, because the path of a socket has a maximum length
	if err != nil {
		return nil, err
	}
	b := &Balancer{dir: dir}
	if err := os.Mkdir(b.Directory(), 0o755); err != nil {
		return b, err
	}
	return b, os.WriteFile(filepath.Join(dir, "haproxy.cfg"), []byte(config), 0o644)
}

// Dir is a directory that Close removes.
func (b *Balancer) Dir() string { return b.dir }

// Directory is the directory for the files of the driver.
func (b *Balancer) Directory() string { return filepath.Join(b.dir, "instar") }

// Socket is the path of the master socket.
func (b *Balancer) Socket() string { return filepath.Join(b.dir, "master.sock") }

// Write implements io.Writer for the log of HAProxy.
func (b *Balancer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.log.Write(p)
}

// Log returns the output of HAProxy.
func (b *Balancer) Log() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.log.String()
}

// Start starts HAProxy and waits until it has a worker. Use it after Make or Kill.
func (b *Balancer) Start(ctx context.Context) error {
	program := "/usr/sbin/haproxy"
	if other := os.Getenv(EnvProgram); other != "" {
		program = other
	}
	b.process = exec.Command(program, "-W", "-S", b.Socket(), "-f", filepath.Join(b.dir, "haproxy.cfg"),
		"-f", b.Directory())
	b.process.Stdout, b.process.Stderr = b, b
	// like a service; the kernel may share the processor by session
	b.process.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := b.process.Start(); err != nil {
		return err
	}
	b.ended = make(chan struct{})
	go func(p *exec.Cmd, ended chan struct{}) {
		_ = p.Wait() // the exit is intended
		close(ended)
	}(b.process, b.ended)
	return b.awaitWorker(ctx, nil)
}

// awaitWorker waits for a new worker, which is not in but.
func (b *Balancer) awaitWorker(ctx context.Context, but []socket.Worker) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		master := socket.Master{Path: b.Socket()}
		procs, err := master.Processes(ctx)
		if w, ok := procs.Current(); err == nil && ok &&
			!slices.ContainsFunc(but, func(o socket.Worker) bool { return o.PID == w.PID }) {
			// HAProxy 3.1 and later list a worker before it has read its configuration.
			if _, err := master.Ask(ctx, w.PID, "show info"); err == nil {
				return nil
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("HAProxy has no new worker: %w\n%s", ctx.Err(), b.Log())
		}
	}
}

// Signal sends a signal to the master and its workers.
func (b *Balancer) Signal(s syscall.Signal) error { return syscall.Kill(-b.process.Process.Pid, s) }

// Kill kills the master and its workers.
func (b *Balancer) Kill() {
	if b.ended == nil {
		return // it has not been started
	}
	_ = b.Signal(syscall.SIGKILL) // fails if they have exited
	<-b.ended
}

// Reload reloads the configuration and waits until the new worker runs.
func (b *Balancer) Reload(ctx context.Context) error {
	before, err := socket.Master{Path: b.Socket()}.Processes(ctx)
	if err != nil {
		return err
	}
	if err := b.process.Process.Signal(syscall.SIGUSR2); err != nil {
		return err
	}
	return b.awaitWorker(ctx, before.Workers)
}

// Close stops HAProxy and removes its files.
func (b *Balancer) Close() error {
	b.Kill()
	return os.RemoveAll(b.dir)
}
