package front

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// Departure determines whether balancers in front of the proxy send requests here.
type Departure struct {
	CheckPath string // the path of their health checks; empty: none
	Leaving   bool   // this proxy will close: checks fail, and every answer closes its connection
}

var (
	serving = &answer{200, false, "this node serves"}
	leaving = &answer{503, false, "this node is leaving"}
)

// check returns the answer to a balancer's health check; nil: the request is not one.
func (s *Server) check(path []byte) *answer {
	d := &s.settings.Load().Departure
	switch {
	case d.CheckPath == "" || string(path) != d.CheckPath:
		return nil
	case d.Leaving:
		return leaving
	}
	return serving
}

// handshakeTime is how long TCP handshakes in progress may take to complete.
const handshakeTime = 300 * time.Millisecond

// CloseGracefully closes the listener without resetting connections that the kernel has established and the proxy has
// not accepted yet: it first blocks new connections, and then accepts the rest. No other process may use the socket.
func (l *Listener) CloseGracefully() {
	if err := l.dropNewConnections(); err != nil {
		l.server.logger.Warn("cannot block new connections before the listener closes; some may be reset",
			"listener", l.ln.Addr().String(), "error", err)
	} else {
		<-time.After(handshakeTime)
	}
	l.Close()
}

// dropNewConnections makes the kernel drop the SYN packets of new connections. The client repeats them a second later,
// and is refused then.
func (l *Listener) dropNewConnections() error {
	raw, err := l.ln.SyscallConn()
	if err != nil {
		return err
	}
	program := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: 13}, // the flags of the TCP header
		{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: 2, Jt: 0, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: 0},          // SYN: drop
		{Code: unix.BPF_RET | unix.BPF_K, K: 0xffffffff}, // all of it
	}
	filter := unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]}
	if controlErr := raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &filter)
	}); controlErr != nil {
		return controlErr
	}
	if err != nil {
		return fmt.Errorf("attach a filter to the socket: %w", err)
	}
	return nil
}
