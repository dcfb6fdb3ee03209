package compute

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// raiseBacklog lets a forwarded port take many new connections at a time. QEMU listens with a backlog of 1, and has no
// setting for it. In a burst the kernel then delays connections by a second, and resets some after their clients have
// sent data. So the driver borrows QEMU's socket and calls listen again. This needs Linux 5.6 and the right to trace
// QEMU.
func raiseBacklog(domain string, address netip.AddrPort) error {
	var problem error
	for _, pid := range findQEMU(domain) {
		found, err := raiseBacklogIn(pid, address)
		if found {
			return err
		}
		problem = cmp.Or(problem, err)
	}
	return cmp.Or(problem, fmt.Errorf("no process of QEMU listens on %s", address))
}

func raiseBacklogIn(pid int, address netip.AddrPort) (found bool, err error) {
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return false, os.NewSyscallError("pidfd_open", err)
	}
	defer func() { _ = unix.Close(process) }()
	dir := fmt.Sprintf("/proc/%d/fd", pid)
	for _, n := range listNumbers(dir) {
		if kind, err := os.Readlink(fmt.Sprintf("%s/%d", dir, n)); err == nil && !strings.HasPrefix(kind, "socket:") {
			continue
		}
		socket, err := unix.PidfdGetfd(process, n, 0)
		if errors.Is(err, unix.EBADF) {
			continue // it was closed meanwhile
		}
		if err != nil {
			return false, os.NewSyscallError("pidfd_getfd", err)
		}
		found = isListeningOn(socket, address)
		if found {
			err = os.NewSyscallError("listen", unix.Listen(socket, math.MaxInt32)) // the kernel lowers it to net.core.somaxconn
		}
		_ = unix.Close(socket)
		if found {
			return true, err
		}
	}
	return false, nil
}

func isListeningOn(socket int, address netip.AddrPort) bool {
	listening, _ := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_ACCEPTCONN)
	name, _ := unix.Getsockname(socket)
	local, ok := name.(*unix.SockaddrInet4)
	return listening == 1 && ok && netip.AddrPortFrom(netip.AddrFrom4(local.Addr), uint16(local.Port)) == address
}

// listNumbers returns the names in a directory that are numbers.
func listNumbers(dir string) (numbers []int) {
	entries, _ := os.ReadDir(dir) // the caller reports that it has found nothing
	for _, entry := range entries {
		if n, err := strconv.Atoi(entry.Name()); err == nil {
			numbers = append(numbers, n)
		}
	}
	return numbers
}
