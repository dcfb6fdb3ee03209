package plane

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// reserve binds a socket that does not listen, so that connections to the port are refused. SO_REUSEADDR lets a
// listener bind the same port.
func reserve(wanted netip.AddrPort) (*os.File, netip.AddrPort, error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, wanted, err
	}
	reserved := os.NewFile(uintptr(fd), "port")
	err = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	if err == nil {
		err = bind(fd, wanted.Port())
	}
	if err != nil {
		return nil, wanted, errors.Join(err, reserved.Close())
	}
	address, err := boundTo(fd)
	if err != nil {
		return nil, wanted, errors.Join(err, reserved.Close())
	}
	return reserved, address, nil
}

// Linux takes free ports from this range, unless it is configured otherwise.
const (
	firstFreePort = 32768
	lastFreePort  = 60999
	// searchedPorts is how many of them bind tries first.
	searchedPorts = 64
)

// bind binds a socket to a port of localHost; 0: to a free one.
//
// Linux fills one quarter of its range after the other, and for each free port it searches the full quarters again.
// With 10,000 outlets that takes milliseconds. So it first gets a small part of the range. It ignores limits that are
// outside of its own, and still leaves out reserved ports.
func bind(fd int, port uint16) error {
	address := &syscall.SockaddrInet4{Addr: localHost.As4(), Port: int(port)}
	first := firstFreePort + rand.IntN(lastFreePort-firstFreePort-searchedPorts) //nolint:gosec // ports are no secrets
	if port == 0 && limitPorts(fd, first, first+searchedPorts-1) == nil {
		if syscall.Bind(fd, address) == nil {
			return nil
		}
		if err := limitPorts(fd, 0, 0); err != nil {
			return err
		}
	}
	return syscall.Bind(fd, address)
}

// limitPorts limits the free ports that a socket can get; 0: no limit. It fails before Linux 6.3.
func limitPorts(fd, first, last int) error {
	return syscall.SetsockoptInt(fd, syscall.IPPROTO_IP, unix.IP_LOCAL_PORT_RANGE, last<<16|first)
}

func boundTo(fd int) (netip.AddrPort, error) {
	name, err := syscall.Getsockname(fd)
	if err != nil {
		return netip.AddrPort{}, err
	}
	v4, ok := name.(*syscall.SockaddrInet4)
	if !ok {
		return netip.AddrPort{}, fmt.Errorf("the socket has an address of the type %T", name)
	}
	return netip.AddrPortFrom(netip.AddrFrom4(v4.Addr), uint16(v4.Port)), nil //nolint:gosec // ports have 16 bits
}
