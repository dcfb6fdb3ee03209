package task

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/tunnel"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// reopenPatience is how long a forwarded port waits for a node that restarts.
const reopenPatience = 2 * time.Minute

func (u commands) forwardCommand() *cli.Command {
	return &cli.Command{
		Name: "port-forward", Usage: "reach a port of a service from this machine", ArgsUsage: "SERVICE [LOCAL:]PORT",
		Description: "Listens on 127.0.0.1 until it is interrupted. PORT is the name or the number of a declared port. " +
			"LOCAL is by default\nthat number; 0 chooses a free one. Each new connection goes to an instance that serves " +
			"at that moment.\nThe audit log records who has forwarded which port, and when. " +
			"Requires the role admin, or a token with -allow exec.\n\n" +
			"Example:\n  instar port-forward db 15432:5432",
		Flags: []cli.Flag{ui.ReasonFlag()}, Action: connect.Action(u.forward),
	}
}

// forwarding is a local port that leads to a service.
type forwarding struct {
	commands
	c             *cli.Context
	api           *client.Client
	service, port string

	mu      sync.RWMutex // new connections wait while the port is opened again
	current *client.Forward
	lost    chan struct{} // closed when current is replaced
}

func (u commands) forward(c *cli.Context, api *client.Client) error {
	if c.NArg() != 2 {
		return ui.Usage("expected a service and a port").WithHint("instar port-forward db 15432:5432")
	}
	local, port, err := parsePorts(c.Args().Get(1))
	if err != nil {
		return err
	}

	f := &forwarding{commands: u, c: c, api: api, service: c.Args().First(), port: port}
	f.current, err = api.Forward(c.Context, connect.Write(c), f.service, port)
	if err != nil {
		return err
	}
	defer func() { _ = f.current.Close() }() // the node notices it anyway

	if local == "" {
		local = strconv.Itoa(f.current.Number)
	}
	listener, err := (&net.ListenConfig{}).Listen(c.Context, "tcp", "127.0.0.1:"+local)
	if err != nil {
		return ui.Failed("port %s of this machine cannot be used: %v", local, errors.Unwrap(err)).
			WithHint("to take a free one: instar port-forward %s 0:%s", f.service, port)
	}
	defer func() { _ = listener.Close() }() // it ends accept

	opened := map[string]string{"address": listener.Addr().String(), "service": f.service, "port": f.current.Port}
	if ui.ForPrograms(c) {
		err = u.Emit(opened)
	} else {
		u.Say("%s leads to port %s of %s until you press Ctrl-C\n", listener.Addr(), f.current.Port, f.service)
	}
	if err != nil {
		return err
	}

	f.lost = make(chan struct{})
	go f.accept(c.Context, listener)
	return f.keepOpen(c.Context)
}

// parsePorts splits [LOCAL:]PORT. local is empty if it is not given.
func parsePorts(text string) (local, port string, err error) {
	local, port, hasLocal := strings.Cut(text, ":")
	if !hasLocal {
		local, port = "0", text
	}

	_, err = strconv.ParseUint(local, 10, 16)
	if err != nil || core.CheckName("port", port) != nil {
		return "", "", ui.Usage("%q is not a port (examples: 5432, 15432:5432, 15432:sql)", text)
	}
	if !hasLocal {
		local = ""
	}
	return local, port, nil
}

// keepOpen returns when the user interrupts the command, or the cluster closes the port.
func (f *forwarding) keepOpen(ctx context.Context) error {
	for {
		err := f.current.Wait()
		if ctx.Err() == nil && core.CodeOf(err) == core.CodeUnavailable {
			f.SayErr("%s; connecting again\n", table.Clean(err.Error()))
			err = f.reopen(ctx)
		}

		switch {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // an interrupt is the usual end
		case err != nil:
			return core.Errorf(core.CodeOf(err), "the port is closed: %w", err)
		}
		f.SayErr("the port is open again\n")
	}
}

func (f *forwarding) reopen(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	_ = f.current.Close() // its connection has ended
	close(f.lost)
	f.lost = make(chan struct{})

	for began := time.Now(); ; {
		next, err := f.api.Forward(ctx, client.Write{Reason: f.c.String("reason")}, f.service, f.port)
		if err == nil {
			f.current = next
			return nil
		}

		mayPass := core.Retryable(err) && time.Since(began) < reopenPatience
		if !mayPass || retry.Pause(ctx, time.Second) != nil {
			return err
		}
	}
}

func (f *forwarding) accept(ctx context.Context, listener net.Listener) {
	for ctx.Err() == nil {
		conn, err := listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // too many open files
			f.SayErr("a connection is not accepted: %v\n", err)
			_ = retry.Pause(ctx, time.Second)
		default:
			go f.carry(ctx, conn)
		}
	}
}

func (f *forwarding) carry(ctx context.Context, local net.Conn) {
	f.mu.RLock()
	current, lost := f.current, f.lost
	f.mu.RUnlock()

	// A dead node cannot end the connection, and the program would wait instead of connecting again.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-lost:
			cancel()
		case <-ctx.Done():
		}
	}()

	remote, err := current.Dial(ctx)
	if err == nil {
		tunnel.Join(ctx, local, remote)
		return
	}

	_ = local.Close() // that tells its program
	if ctx.Err() == nil {
		f.SayErr("a connection has failed: %s\n", table.Clean(err.Error()))
	}
}
