// Package names answers the DNS questions of containers, over UDP and TCP.
//
// Each set of names has a port of its own, so that one name can lead to different services for different containers.
// Other questions go to the resolvers of this machine.
package names

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/plugins/traffic/proxy/bridge"
)

// retryEvery is how often a port that another program has is tried again.
const retryEvery = time.Second

// Set is what one port answers. Names are in lower case, without a final dot.
type Set struct {
	Listen netip.AddrPort        `json:"listen"`
	Bridge string                `json:"bridge"` // only its clients get answers
	Hosts  map[string]netip.Addr `json:"hosts"`
	Own    []string              `json:"own"` // these names lead to the client itself
}

// Server serves sets. Make it with NewServer.
type Server struct {
	upstreams func() []string
	changed   func()
	guard     bridge.Guard

	mu    sync.Mutex
	sets  []Set
	ports map[netip.AddrPort]*port
	err   error
	retry *time.Timer
}

// port serves one set.
type port struct {
	server   *Server
	set      atomic.Pointer[Set]
	udp      net.PacketConn
	tcp      net.Listener
	forwards chan struct{} // has a value for each question that waits for an upstream resolver
}

// NewServer returns a server without sets. upstreams returns the resolvers for other names, as host:port. changed is
// called when the result of Err may have changed, and must not block.
func NewServer(upstreams func() []string, changed func()) *Server {
	return &Server{upstreams: upstreams, changed: changed}
}

// Serve replaces the sets. Without any, the server holds no resources.
func (s *Server) Serve(sets []Set) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sets = sets
	s.updatePorts()
}

// Err returns why some sets are not served.
func (s *Server) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// updatePorts opens and closes ports until they match the sets. The caller holds mu.
func (s *Server) updatePorts() {
	old, hadFailed := s.ports, s.err != nil
	s.ports, s.err = map[netip.AddrPort]*port{}, nil
	for _, set := range s.sets {
		if p := old[set.Listen]; p != nil {
			p.set.Store(&set)
			s.ports[set.Listen] = p
		} else if err := s.open(&set); err != nil {
			s.err = fmt.Errorf("DNS: %w", err)
		}
	}

	// A graceful shutdown would keep the socket open, and the kernel would give it questions for the successor.
	for address, p := range old {
		if s.ports[address] == nil {
			_ = errors.Join(p.udp.Close(), p.tcp.Close())
		}
	}

	if s.retry != nil {
		s.retry.Stop()
	}
	if s.err != nil {
		s.retry = time.AfterFunc(retryEvery, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.updatePorts()
		})
	}
	if hadFailed != (s.err != nil) {
		s.changed()
	}
}

func (s *Server) open(set *Set) error {
	config := net.ListenConfig{Control: shareSocket}
	udp, err := config.ListenPacket(context.Background(), "udp4", set.Listen.String())
	if err != nil {
		return err
	}
	tcp, err := config.Listen(context.Background(), "tcp4", set.Listen.String())
	if err != nil {
		return errors.Join(err, udp.Close())
	}

	p := &port{server: s, udp: udp, tcp: tcp, forwards: make(chan struct{}, maxForwards)}
	p.set.Store(set)
	s.ports[set.Listen] = p
	for _, server := range []*dns.Server{{PacketConn: udp, UDPSize: dns.DefaultMsgSize}, {Listener: tcp}} {
		server.Handler = p
		go func() { _ = server.ActivateAndServe() }() // until its socket is closed
	}
	return nil
}

// shareSocket lets a successor listen before this process stops, and before an engine has created its bridge.
func shareSocket(_, _ string, conn syscall.RawConn) error {
	var failed error
	err := conn.Control(func(fd uintptr) {
		failed = errors.Join(unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1),
			unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_FREEBIND, 1))
	})
	return errors.Join(err, failed)
}
