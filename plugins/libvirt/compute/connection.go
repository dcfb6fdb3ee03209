package compute

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/digitalocean/go-libvirt"
	"github.com/digitalocean/go-libvirt/socket/dialers"

	"github.com/instarhq/instar/sdk"
)

// Time limits for answers of libvirt.
const (
	readTimeout   = 30 * time.Second
	changeTimeout = 3 * time.Minute
)

// maxIdle is the number of unused connections that stay open.
const maxIdle = 4

// pool has the connections to libvirt. Each call has a connection of its own, because a request can only be cancelled
// by closing its connection, and because libvirt answers only five requests of a connection at a time.
type pool struct {
	mu   sync.Mutex
	idle []*connection
}

type connection struct {
	path   string
	socket net.Conn
	api    *libvirt.Libvirt
}

// findSocket returns the configured socket, or that of the installed daemon.
func findSocket(configured string) string {
	const modular, monolithic = "/run/libvirt/virtqemud-sock", "/run/libvirt/libvirt-sock"
	if configured != "" {
		return configured
	}
	if _, err := os.Stat(modular); err == nil {
		return modular
	}
	return monolithic
}

// take returns an idle connection that is still open, or nil.
func (p *pool) take(path string) *connection {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.idle) > 0 {
		c := p.idle[0]
		p.idle = p.idle[1:]
		if c.path == path && c.api.IsConnected() {
			return c
		}
		c.close()
	}
	return nil
}

func (p *pool) put(c *connection) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == maxIdle {
		c.close()
		return
	}
	p.idle = append(p.idle, c)
}

func (p *pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.idle {
		c.close()
	}
	p.idle = nil
}

func (c *connection) close() { _ = c.socket.Close() } // nothing is buffered

// run calls f, after the handshake if the connection is new.
func (c *connection) run(f func(*libvirt.Libvirt) error) error {
	if c.api == nil {
		socket := handshakeSocket{c.socket, make(chan struct{})}
		c.api = libvirt.NewWithDialer(dialers.NewAlreadyConnected(socket))
		err := c.api.ConnectToURI(libvirt.QEMUSystem)
		close(socket.connected)
		if err != nil {
			return err
		}
	}
	return f(c.api)
}

// handshakeSocket delays an error until a successful handshake has returned. go-libvirt has a data race if the
// connection ends at that moment, and then takes it for open.
type handshakeSocket struct {
	net.Conn
	connected chan struct{}
}

func (s handshakeSocket) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	if err != nil {
		select {
		case <-s.connected:
		case <-time.After(pollEvery): // the handshake waits for this error
		}
	}
	return n, err
}

// call runs f with a connection. An error without a code becomes Unavailable. After a cancelled call, libvirt may still
// carry out its last request.
func (t *target) call(ctx context.Context, limit time.Duration, f func(*libvirt.Libvirt) error) error {
	path := findSocket(t.config.Socket)
	ctx, cancel := context.WithTimeoutCause(ctx, limit,
		sdk.Unavailable(0, "libvirt at %s has not answered within %s", path, limit))
	defer cancel()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	c := t.pool.take(path)
	if c == nil {
		socket, err := new(net.Dialer).DialContext(ctx, "unix", path)
		if err != nil {
			return sdk.Unavailable(0, "cannot connect to libvirt (is libvirtd or virtqemud running?): %w", err)
		}
		c = &connection{path: path, socket: socket}
	}
	stop := context.AfterFunc(ctx, c.close)
	err := c.run(f)
	if !stop() {
		return context.Cause(ctx)
	}
	if err == nil {
		t.pool.put(c)
		return nil
	}
	c.close()
	if errors.Is(err, libvirt.ErrInterrupted) || errors.Is(err, syscall.EINVAL) {
		// how the library reports a closed connection
		return sdk.Unavailable(0, "libvirt at %s has closed the connection", path)
	}
	if sdk.CodeOf(err) == sdk.CodeInternal {
		return sdk.Unavailable(0, "libvirt: %w", err)
	}
	return err
}

// hasCode reports whether libvirt has answered with one of the given errors.
func hasCode(err error, codes ...libvirt.ErrorNumber) bool {
	answer, ok := errors.AsType[libvirt.Error](err)
	return ok && slices.Contains(codes, libvirt.ErrorNumber(answer.Code))
}

// isAnswer reports whether an error comes from libvirt, and not from the connection.
func isAnswer(err error) bool { return errors.As(err, new(libvirt.Error)) }

// explainRefusal adds what has failed to an error. It is InvalidConfig if libvirt will never accept the request.
func explainRefusal(what string, err error) error {
	if hasCode(err, libvirt.ErrConfigUnsupported, libvirt.ErrXMLError, libvirt.ErrXMLDetail, libvirt.ErrOverflow) {
		return sdk.InvalidConfig("", "libvirt cannot %s: %w", what, err)
	}
	return fmt.Errorf("%s: %w", what, err)
}
