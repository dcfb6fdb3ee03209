package mesh

import (
	"net"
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
// kernel counts a full window as unacknowledged data. The leader ends a move whose node is dead.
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
