package lab

import (
	"context"
	"net"
)

// ListenUDP listens for UDP on host i.
func (l *Lab) ListenUDP(ctx context.Context, i int, address string) (conn net.PacketConn, err error) {
	if enterErr := l.enter(i, func() {
		conn, err = (&net.ListenConfig{}).ListenPacket(ctx, "udp", address)
	}); enterErr != nil {
		return nil, enterErr
	}
	return conn, err
}
