package launch

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-plugin"
	"github.com/hashicorp/go-plugin/runner"

	"github.com/instarhq/instar/sdk/wire"
)

// ErrGone means that the process of a State has ended. Another process may have its pid now.
var ErrGone = errors.New("the process is gone")

// pollInterval is how often to check whether a process that is not a child still runs, on systems without pidfd.
// Usually its broken connection shows that earlier.
const pollInterval = 200 * time.Millisecond

// Alive reports whether the process still runs. Another process with the same pid does not count.
func (s State) Alive() bool {
	boot, err := bootID()
	if err != nil || boot != s.Boot {
		return false
	}
	started, err := startTime(s.PID)
	return err == nil && started == s.Started
}

// awaitGone waits until the process has ended.
func (s State) awaitGone(ctx context.Context) error {
	tick := time.NewTicker(pollInterval / 10)
	defer tick.Stop()
	for s.Alive() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
	return nil
}

// Attach connects to a running process, and verifies with the pinned certificates that it is the right one. It returns
// ErrGone if the process has ended.
func Attach(ctx context.Context, s State, logger hclog.Logger) (*Process, error) {
	if !s.Alive() {
		return nil, ErrGone
	}
	if logger == nil {
		logger = hclog.NewNullLogger()
	}
	set, ok := wire.ClientPlugins()[s.Protocol]
	if !ok {
		return nil, fmt.Errorf("process %d has driver protocol %d, which this version does not support", s.PID, s.Protocol)
	}
	config, err := clientConfig(s.Dir, logger)
	if err != nil {
		return nil, err
	}
	r := &attached{state: s, done: make(chan struct{}), left: make(chan struct{})}
	addr := &net.UnixAddr{Name: s.Socket, Net: "unix"}
	config.Plugins = set // go-plugin resolves VersionedPlugins only in a handshake
	config.Reattach = &plugin.ReattachConfig{
		Protocol: plugin.ProtocolGRPC, ProtocolVersion: s.Protocol, Addr: addr, Pid: s.PID,
		ReattachFunc: func() (runner.AttachedRunner, error) { return r, nil },
	}
	p := &Process{state: s, done: r.done, exit: r.exit, left: r.left}
	go r.watch()
	if err := p.connect(ctx, plugin.NewClient(config)); err != nil {
		p.Detach()
		return nil, err
	}
	if err := p.Ping(ctx); err != nil {
		p.Detach()
		return nil, fmt.Errorf("process %d: %w", s.PID, err)
	}
	return p, nil
}

// attached implements go-plugin's interface for a process that another program has started.
type attached struct {
	state State
	done  chan struct{} // closed when the process has ended
	left  chan struct{} // closed by Detach
}

// watch waits for the end of the process. wait(2) works only for child processes.
func (a *attached) watch() {
	if !a.state.awaitEnd(a.left) {
		a.poll()
	}
	if !a.state.Alive() {
		close(a.done)
	}
}

// poll returns when the process has ended or was detached.
func (a *attached) poll() {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for a.state.Alive() {
		select {
		case <-a.left:
			return
		case <-tick.C:
		}
	}
}

func (a *attached) exit() string {
	select {
	case <-a.done:
		return "ended; the exit status is unknown, because another daemon has started the process"
	default:
		return ""
	}
}

// Wait implements runner.AttachedRunner.
func (a *attached) Wait(ctx context.Context) error {
	select {
	case <-a.done:
		return nil
	case <-a.left:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Kill implements runner.AttachedRunner. It refuses, because Stop must end a driver.
func (a *attached) Kill(context.Context) error {
	return errors.New("an attached driver is ended by Process.Stop")
}

// ID implements runner.AttachedRunner.
func (a *attached) ID() string { return strconv.Itoa(a.state.PID) }

// PluginToHost implements runner.AddrTranslator.
func (a *attached) PluginToHost(network, addr string) (string, string, error) {
	return network, addr, nil
}

// HostToPlugin implements runner.AddrTranslator.
func (a *attached) HostToPlugin(network, addr string) (string, string, error) {
	return network, addr, nil
}
