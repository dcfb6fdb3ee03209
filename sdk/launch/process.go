package launch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"

	"github.com/hashicorp/go-plugin"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health/grpc_health_v1"
)

// State has what Attach needs to connect to a process again, together with the launch directory.
type State struct {
	PID      int    `json:"pid"`
	Started  uint64 `json:"started"` // in clock ticks since boot; detects a re-used pid
	Boot     string `json:"boot"`    // the kernel's boot id
	Socket   string `json:"socket"`
	Protocol int    `json:"protocol"`
	Dir      string `json:"dir"` // the launch directory
}

// Process is a connection to a driver's process.
type Process struct {
	state  State
	conn   *grpc.ClientConn
	done   chan struct{}
	exit   func() string
	detach sync.Once
	left   chan struct{} // closed by Detach; nil for a child, whose end is always awaited
}

// State returns the state for Attach.
func (p *Process) State() State { return p.state }

// Done is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Exit describes how the process has ended, if that is known. It is empty while the process runs.
func (p *Process) Exit() string { return p.exit() }

// connect lets go-plugin open the connection, within ctx.
func (p *Process) connect(ctx context.Context, client *plugin.Client) error {
	type outcome struct {
		protocol plugin.ClientProtocol
		err      error
	}
	result := make(chan outcome, 1)
	go func() {
		protocol, err := client.Client()
		result <- outcome{protocol, err}
	}()
	select {
	case <-ctx.Done():
		go func() {
			if g, ok := (<-result).protocol.(*plugin.GRPCClient); ok {
				_ = g.Conn.Close() // the caller has given up
			}
		}()
		return fmt.Errorf("connecting to %s: %w", p.state.Socket, ctx.Err())
	case o := <-result:
		if o.err != nil {
			return fmt.Errorf("connecting to %s: %w", p.state.Socket, o.err)
		}
		g, ok := o.protocol.(*plugin.GRPCClient)
		if !ok {
			return fmt.Errorf("the driver uses %T instead of gRPC", o.protocol)
		}
		p.conn = g.Conn
		return nil
	}
}

// Ping checks that the process answers.
func (p *Process) Ping(ctx context.Context) error {
	_, err := grpc_health_v1.NewHealthClient(p.conn).Check(ctx,
		&grpc_health_v1.HealthCheckRequest{Service: plugin.GRPCServiceName})
	if err != nil {
		return fmt.Errorf("the driver does not answer: %w", err)
	}
	return nil
}

// Detach closes the connection. The process continues. (Kill and Close of go-plugin would end it.)
func (p *Process) Detach() {
	p.detach.Do(func() {
		if p.conn != nil {
			_ = p.conn.Close() // fails only if it is closed
		}
		if p.left != nil {
			close(p.left)
		}
	})
}

// Stop ends the process with SIGTERM, and with SIGKILL if ctx ends before. It returns when the process has ended.
func (p *Process) Stop(ctx context.Context) error {
	defer p.Detach()
	defer func() { _ = os.Remove(p.state.Socket) }() // the process removes it itself, unless it was killed
	return Terminate(ctx, p.state)
}

// Terminate ends the process of a state with SIGTERM, and with SIGKILL if ctx ends before. It returns when the process
// has ended. It never signals another process with the same pid.
func Terminate(ctx context.Context, s State) error {
	// Open the handle before the check: it refers to this process even if the pid is re-used.
	handle, err := os.FindProcess(s.PID)
	if err != nil {
		return nil // it has ended
	}
	defer func() { _ = handle.Release() }()
	if !s.Alive() {
		return nil
	}
	if err := signal(handle, syscall.SIGTERM); err != nil {
		return err
	}
	// A stopped process (SIGSTOP) does not handle SIGTERM.
	if err := signal(handle, syscall.SIGCONT); err != nil {
		return err
	}
	if err := s.awaitGone(ctx); err == nil {
		return nil
	}
	if err := signal(handle, syscall.SIGKILL); err != nil {
		return err
	}
	return s.awaitGone(context.Background())
}

func signal(handle *os.Process, sig syscall.Signal) error {
	err := handle.Signal(sig)
	if err == nil || errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return fmt.Errorf("signal %v to process %d: %w", sig, handle.Pid, err)
}
