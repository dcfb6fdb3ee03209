package sdktest

import (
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
		err := tryListen(address)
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
