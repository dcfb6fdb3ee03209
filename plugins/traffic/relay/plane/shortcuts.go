package plane

import (
	"net"
	"sync"

	"github.com/instarhq/instar/plugins/traffic/proxy/shortcut"
	"github.com/instarhq/instar/plugins/traffic/relay/plan"
)

// shortcuts lets instar's own proxy reach the open outlets by a Unix socket.
type shortcuts struct {
	listener *net.UnixListener // only for Run; nil while another process has the name
	open     sync.Map          // the *destination of each port; Relay.mu may wait for the disk
}

// destination is where an outlet leads.
type destination struct {
	member   *member
	endpoint plan.Endpoint
}

// offer adds an outlet until withdraw is called. By then, another outlet may have the port.
func (s *shortcuts) offer(port uint16, d *destination) (withdraw func()) {
	s.open.Store(port, d)
	return func() { s.open.CompareAndDelete(port, d) }
}

func (s *shortcuts) close() {
	if s.listener != nil {
		_ = s.listener.Close() // accepted connections continue
		s.listener = nil
	}
}

// keepShortcuts takes the name when it is free, and leaves it to a new process.
func (r *Relay) keepShortcuts() {
	r.mu.Lock()
	isNeeded := r.retired.IsZero() && len(r.outlets) > 0
	r.mu.Unlock()

	if !isNeeded {
		r.shortcuts.close()
		return
	}
	if r.shortcuts.listener != nil {
		return
	}
	if listener, err := shortcut.Listen(); err == nil {
		r.shortcuts.listener = listener
		go r.serve(listener, r.forwardShortcut)
	}
}

func (r *Relay) forwardShortcut(conn net.Conn) {
	var to *destination
	stream, err := shortcut.Accept(conn.(*net.UnixConn), func(port uint16) bool {
		found, _ := r.shortcuts.open.Load(port)
		to, _ = found.(*destination)
		return to != nil
	})
	if err == nil {
		r.forward(stream, to.member, to.endpoint)
	}
}
