package guides

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"sync"

	"golang.org/x/sys/unix"
)

// relay forwards connections from an address of this machine to an address of the simulated machine. It returns the
// address.
func (m *machine) relay(to string) string {
	m.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		m.Fatal(err)
	}
	var connections sync.WaitGroup
	m.Cleanup(func() {
		_ = listener.Close()
		connections.Wait()
	})
	connections.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			connections.Go(func() { m.pass(client.(*net.TCPConn), to) })
		}
	})
	return listener.Addr().String()
}

// pass forwards a client. If the target refuses the connection, the client gets a reset.
func (m *machine) pass(client *net.TCPConn, to string) {
	conn, err := m.dial(to)
	if err != nil {
		_ = client.SetLinger(0)
		_ = client.Close()
		return
	}
	server := conn.(*net.TCPConn)
	var halves sync.WaitGroup
	half := func(from, to *net.TCPConn) {
		if _, err := io.Copy(to, from); err != nil {
			_ = from.SetLinger(0) // a broken connection is reset on both sides
			_ = from.Close()
		}
		_ = to.CloseWrite()
	}
	halves.Go(func() { half(client, server) })
	halves.Go(func() { half(server, client) })
	halves.Wait()
	_, _ = client.Close(), server.Close()
}

// dial connects from the network of the machine. A socket belongs to the network namespace of the thread that created
// it.
func (m *machine) dial(address string) (conn net.Conn, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked, so the thread exits with the goroutine
		var ns *os.File
		ns, err = os.Open("/proc/" + m.pid + "/ns/net")
		if err != nil {
			return
		}
		defer func() { _ = ns.Close() }() // only a handle
		if err = unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
			err = fmt.Errorf("enter the machine's network: %w", err)
			return
		}
		conn, err = new(net.Dialer).DialContext(context.Background(), "tcp", address)
	}()
	<-done
	return conn, err
}
