package transfer

import (
	"context"
	"fmt"
	"net"
	"time"
)

// maxSilence ends a program that hangs, or whose peer has vanished. Tests shorten it.
var maxSilence = 10 * time.Minute

// LimitSilence calls use with a connection. When no byte has passed in either direction for too long, it closes the
// connection, ends the context, and returns that as the error.
func LimitSilence(ctx context.Context, conn net.Conn, use func(context.Context, net.Conn) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := maxSilence
	timer := time.AfterFunc(limit, func() {
		cancel(fmt.Errorf("the transfer hangs: no data has passed for %s", limit))
		_ = conn.Close()
	})
	defer timer.Stop()
	err := use(ctx, watchedConn{conn, func() { timer.Reset(limit) }})
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

type watchedConn struct {
	net.Conn
	passed func()
}

func (c watchedConn) Read(buffer []byte) (int, error) {
	defer c.passed()
	return c.Conn.Read(buffer)
}

func (c watchedConn) Write(data []byte) (int, error) {
	defer c.passed()
	return c.Conn.Write(data)
}
