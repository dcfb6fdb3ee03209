package node

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"syscall"
)

// Ports of tests are above those of instances and of sdktest.FreeAddress (to 29999) and those that tests name (to
// 30199), and below those that the kernel uses for outgoing connections (from 32768). So the port of a stopped daemon
// is still free when it starts again.
const (
	firstPort = 30200
	lastPort  = 32767
)

// given has an abstract socket for each port that this process has returned. Only one process can have a socket of that
// name, so test programs that run side by side never get the same port.
var given struct {
	sync.Mutex
	sockets []net.Listener
}

// FreePort returns a free TCP port of the loopback interface.
func FreePort() (int, error) { return freePort("127.0.0.1") }

func freePort(host string) (int, error) {
	given.Lock()
	defer given.Unlock()
	// A child that another test starts now would keep the listener open until it executes its program.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	for _, n := range rand.Perm(lastPort - firstPort + 1) {
		port := strconv.Itoa(firstPort + n)
		socket, err := net.Listen("unix", "@instar-test-port-"+port)
		if err == nil {
			given.sockets = append(given.sockets, socket)
			socket, err = net.Listen("tcp", net.JoinHostPort(host, port))
			if err == nil {
				return firstPort + n, socket.Close()
			}
		}
		if !errors.Is(err, syscall.EADDRINUSE) {
			return 0, err
		}
	}
	return 0, fmt.Errorf("no port from %d to %d is free at %s", firstPort, lastPort, host)
}

// FreeAddress returns 127.0.0.1 with a free port.
func FreeAddress() (string, error) {
	port, err := FreePort()
	return fmt.Sprintf("127.0.0.1:%d", port), err
}
