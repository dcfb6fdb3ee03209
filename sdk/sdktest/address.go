package sdktest

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"net"
	"runtime"
	"strconv"
	"sync"
	"syscall"
)

// The ports of FreeAddress are below those that the kernel uses for outgoing connections. So a port stays free while a
// test restarts the driver that listens on it.
const (
	firstPort = 10000
	lastPort  = 19999
)

// givenPorts are the addresses that this process has returned, so that no two tests use the same one.
var givenPorts sync.Map

// FreeAddress returns 127.0.0.1 with a free TCP port, for a listener that a test opens later.
func FreeAddress(t T) string {
	t.Helper()
	for _, n := range rand.Perm(lastPort - firstPort + 1) { //nolint:gosec // not for security
		address := net.JoinHostPort("127.0.0.1", strconv.Itoa(firstPort+n))
		if _, given := givenPorts.LoadOrStore(address, true); given {
			continue
		}
		err := reserve(address)
		if err == nil {
			err = tryListen(address)
		}
		if errors.Is(err, syscall.EADDRINUSE) {
			continue
		}
		if err != nil {
			t.Fatalf("looking for a free port: %v", err)
		}
		return address
	}
	t.Fatalf("no port of 127.0.0.1 from %d to %d is free", firstPort, lastPort)
	return ""
}

// reserve keeps test programs that run side by side from getting the same address: only one process can have an
// abstract socket of a name. Only Linux has those.
func reserve(address string) error {
	if runtime.GOOS != "linux" {
		return nil
	}

	socket, err := net.Listen("unix", "@instar-test-"+address)
	givenPorts.Store(address, socket) // or the garbage collector would close it
	return err
}

// tryListen opens and closes a listener.
func tryListen(address string) error {
	// A child that another test starts now would keep the listener open until it executes its program. On other systems,
	// package net takes this lock itself.
	if runtime.GOOS == "linux" {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return l.Close()
}

// freeListen returns an address of the data plane for a route.
func (c *trafficRun) freeListen() string {
	_, port, _ := net.SplitHostPort(FreeAddress(c)) // it is valid
	return net.JoinHostPort(cmp.Or(c.ListenIP, insider), port)
}

// closed returns an endpoint at a low port, where nothing listens.
func (c *trafficRun) closed(port int) string {
	return net.JoinHostPort(cmp.Or(c.EndpointIP, insider), strconv.Itoa(port))
}

func (c *trafficRun) isRemote() bool {
	return c.ListenIP != "" && !net.ParseIP(c.ListenIP).IsLoopback()
}

// needsLocal skips a check that uses the loopback interface of the data plane.
func (c *trafficRun) needsLocal() {
	c.Helper()
	if c.isRemote() {
		c.Skipf("not run: it needs a data plane on this machine")
	}
}
