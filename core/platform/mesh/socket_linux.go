package mesh

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// unacknowledged is how long sent data may stay without acknowledgement. The kernel's default keeps connections to a
// dead host for minutes.
const unacknowledged = 10 * time.Second

// detectDeadPeer makes reads and writes fail when the peer is dead: keep-alives find that out while nothing is sent,
// missing acknowledgements otherwise.
func detectDeadPeer(c net.Conn) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{
		Enable: true, Idle: 5 * time.Second, Interval: 2 * time.Second, Count: 3,
	})
	limitUnacknowledged(tcp, unacknowledged)
}

// allowBusyPeer lets the peer of a copy of volumes stop reading, as rsync does while it works on a large file. The
// kernel counts a full window as unacknowledged data. watchStalls ends the connection if its data does not arrive.
func allowBusyPeer(c net.Conn, protocol string) {
	if tcp, ok := c.(*net.TCPConn); ok && protocol == Volume {
		limitUnacknowledged(tcp, 0)
	}
}

// limitUnacknowledged sets TCP_USER_TIMEOUT; 0: the kernel's default.
func limitUnacknowledged(tcp *net.TCPConn, limit time.Duration) {
	raw, err := tcp.SyscallConn()
	if err != nil {
		return // closed already: the next read fails
	}
	_ = raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
	})
}

// narrowSegment is the size of TCP segments that every link of the internet must carry.
const narrowSegment = 536

// newDialer returns the dialer of a path without a carrier. The first packet tells the peer the size of segments, so a
// narrow path has small packets in both directions.
func newDialer(p path) *net.Dialer {
	if !p.isNarrow {
		return &net.Dialer{}
	}
	return &net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, narrowSegment) // else it is a direct path
		})
	}}
}

// timeoutsOf returns how often in a row the kernel has sent data again after a timeout, without an acknowledgement. A
// peer that is only busy does not cause that, because its kernel acknowledges.
func timeoutsOf(c net.Conn) (timeouts int) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return 0
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return 0
	}

	_ = raw.Control(func(fd uintptr) { // fails only on a closed connection
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			timeouts = int(info.Retransmits)
		}
	})
	return timeouts
}
