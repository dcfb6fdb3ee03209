package bypass

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/sdk"
)

// listener is the listening socket of an instance.
type listener struct {
	socket
	fd int // a duplicate, which keeps the port open until it is closed
}

// openListener finds the socket at an endpoint's address among those of its instance.
func openListener(e sdk.Endpoint) (listener, error) {
	s, err := findListening(e.Address)
	if err != nil {
		return listener{}, err
	}
	pids := processesOf(e.ID)
	if len(pids) == 0 || s.cgroup == 0 {
		return listener{}, errors.New("the instance has no control group of version 2")
	}

	for _, pid := range pids {
		fd, err := duplicate(pid, s.Inode)
		if !errors.Is(err, os.ErrNotExist) {
			return listener{socket: s, fd: fd}, err
		}
	}
	return listener{}, fmt.Errorf("no process of the instance listens at %s", e.Address)
}

func findListening(address string) (socket, error) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return socket{}, err
	}

	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		sockets, err := listSockets(family, at.Port(), listening)
		if err != nil {
			return socket{}, err
		}
		for _, s := range sockets {
			if ip := s.localIP(); ip == at.Addr() || ip.IsUnspecified() {
				return s, nil
			}
		}
	}
	return socket{}, fmt.Errorf("nothing listens at %s", address)
}

// processesOf returns the processes whose control group is named after an instance, and so has no other instance.
func processesOf(instance string) (pids []int) {
	entries, _ := os.ReadDir("/proc") // after an error there are none
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}

		groups, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid)) // the process may have ended
		for line := range strings.Lines(string(groups)) {
			if strings.HasPrefix(line, "0::") && strings.HasSuffix(line, "/"+instance+"\n") {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}

// duplicate returns a descriptor for a socket of another process, or os.ErrNotExist.
func duplicate(pid int, inode uint32) (int, error) {
	dir, name := fmt.Sprintf("/proc/%d/fd", pid), fmt.Sprintf("socket:[%d]", inode)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return 0, err
	}

	for _, entry := range entries {
		if target, _ := os.Readlink(filepath.Join(dir, entry.Name())); target != name {
			continue
		}
		number, _ := strconv.Atoi(entry.Name()) // the directory has only numbers
		fd, err := takeDescriptor(pid, number)
		if err != nil {
			return 0, fmt.Errorf("get the socket of process %d: %w", pid, err)
		}

		// The process may have given the number to another file since.
		if target, _ := os.Readlink(fmt.Sprint("/proc/self/fd/", fd)); target == name {
			return fd, nil
		}
		_ = unix.Close(fd)
	}
	return 0, os.ErrNotExist
}

func takeDescriptor(pid, number int) (int, error) {
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return 0, err
	}
	defer func() { _ = unix.Close(process) }() // nothing was written
	return unix.PidfdGetfd(process, number, 0)
}

// keepAliveSeconds is that of the proxy's own connections.
const keepAliveSeconds = 15

// setOptions gives a listener what its connections must inherit. Without SO_REUSEADDR, they would keep a restarted
// proxy from listening. Without keepalive, a client whose machine has died would keep its session and its locks.
func setOptions(fd int) error {
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
		return err
	}
	if own, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE); own != 0 || err != nil {
		return err
	}

	return errors.Join(
		unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, keepAliveSeconds),
		unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, keepAliveSeconds),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1),
	)
}
