package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

// Forward listens on the loopback interface of this machine, and forwards connections to an address in the network of
// host i. So clients that can connect only to loopback addresses can be clients on that host. It stops with ctx. If
// the host refuses a connection, the client gets a reset.
func (l *Lab) Forward(ctx context.Context, i int, address string) (string, error) {
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", fmt.Errorf("forward to host %d: %w", i, err)
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return // closed
			}
			go l.forward(ctx, i, address, near.(*net.TCPConn))
		}
	}()
	return listener.Addr().String(), nil
}

func (l *Lab) forward(ctx context.Context, i int, address string, near *net.TCPConn) {
	dialed, err := l.DialFrom(ctx, i, "tcp", address)
	if err != nil {
		_ = errors.Join(near.SetLinger(0), near.Close())
		return
	}
	far := dialed.(*net.TCPConn)
	stop := context.AfterFunc(ctx, func() { _ = errors.Join(near.SetDeadline(time.Now()), far.SetDeadline(time.Now())) })
	defer stop()
	var group sync.WaitGroup
	for _, way := range [][2]*net.TCPConn{{near, far}, {far, near}} {
		group.Go(func() {
			if _, err := io.Copy(way[1], way[0]); err != nil {
				_ = errors.Join(near.SetLinger(0), far.SetLinger(0), near.Close(), far.Close())
				return
			}
			_ = way[1].CloseWrite() // fails if the other side has already closed it
		})
	}
	group.Wait()
	_ = errors.Join(near.Close(), far.Close()) // both sides have finished
}
