package proxy

import (
	"context"
	"net"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/plugins/traffic/proxy/front"
)

// A route may move between 127.0.0.1:P and :P. The kernel lets both sockets listen only if both have SO_REUSEPORT, so
// they have it while the new one is opened. At all other times the option is off, and no other program can share the
// port.

// predecessorListener returns the listener that a route leaves for another address with the same port, or nil.
func (d *Driver) predecessorListener(id, address string) *front.Listener {
	was := d.state.Routes[id].Listen
	_, oldPort, _ := net.SplitHostPort(was) // empty for a new route
	_, port, _ := net.SplitHostPort(address)
	if p := d.listeners[was]; p != nil && was != address && oldPort == port {
		return p.listener
	}
	return nil
}

// listenBeside opens a socket whose address may overlap with that of an open one.
func listenBeside(old *net.TCPListener, address string) (*net.TCPListener, error) {
	if err := sharePort(old, true); err != nil {
		return nil, listenError(address, err)
	}
	defer func() { _ = sharePort(old, false) }() // it fails only for a closed socket
	config := net.ListenConfig{
		Control: func(_, _ string, socket syscall.RawConn) error { return setReusePort(socket, true) },
	}
	config.SetMultipathTCP(false)
	ln, err := config.Listen(context.Background(), "tcp", address)
	if err != nil {
		return nil, listenError(address, err)
	}
	opened := ln.(*net.TCPListener)
	_ = sharePort(opened, false)
	return opened, nil
}

func sharePort(ln *net.TCPListener, on bool) error {
	socket, err := ln.SyscallConn()
	if err != nil {
		return err
	}
	return setReusePort(socket, on)
}

func setReusePort(socket syscall.RawConn, on bool) error {
	value := 0
	if on {
		value = 1
	}
	var failed error
	if err := socket.Control(func(fd uintptr) {
		failed = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, value)
	}); err != nil {
		return err
	}
	return failed
}

// closeMoved closes a listener whose last routes have moved to another listener with the same port. Its open
// connections follow them.
func (d *Driver) closeMoved(address string, rules front.Rules) {
	for _, r := range d.state.Routes {
		if r.Listen == address {
			return
		}
	}
	if p := d.listeners[address]; p != nil && p.listener != nil {
		delete(d.listeners, address)
		p.listener.Set(rules)
		p.listener.Close()
	}
}
