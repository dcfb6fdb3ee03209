//go:build !linux

package mesh

import (
	"net"
	"time"
)

// detectDeadPeer makes reads and writes fail when the peer is dead: keep-alives find that out.
func detectDeadPeer(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{
			Enable: true, Idle: 5 * time.Second, Interval: 2 * time.Second, Count: 3,
		})
	}
}

// allowBusyPeer does nothing: only Linux limits how long a peer may stop reading.
func allowBusyPeer(net.Conn, string) {}

// newDialer returns the same dialer for all paths: only Linux has narrow ones.
func newDialer(path) *net.Dialer { return &net.Dialer{} }

// timeoutsOf returns 0: only Linux tells of data without an acknowledgement.
func timeoutsOf(net.Conn) int { return 0 }
