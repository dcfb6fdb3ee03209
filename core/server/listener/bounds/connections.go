package bounds

import (
	"container/list"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	// newGrace is the time for which a new connection without a request is kept. After that it may be closed to make room
	// for another connection.
	newGrace = time.Second
	// idleGrace is the minimum time for which an idle connection is kept: its client may still be reading the last
	// response, which closing the connection would interrupt.
	idleGrace = 200 * time.Millisecond
)

// Connections limits the number of connections of an HTTP server. When there is one too many, it closes the connection
// that has been idle for the longest time. If none is idle, it closes the one that has waited longest without sending
// its first request. If all are busy, it closes the new one. So a client that opens many connections and sends nothing
// can only displace connections that do nothing either. Safe for concurrent use.
type Connections struct {
	max int

	mu    sync.Mutex
	conns map[net.Conn]*connection
	idle  *list.List // of *connection, the one that became idle first in front
	fresh *list.List // those that have not sent a request yet, the oldest in front
}

type connection struct {
	conn    net.Conn
	since   time.Time     // when it was put into its list
	list    *list.List    // idle or fresh of Connections; nil: it is busy
	element *list.Element // its place in the list
}

// LimitConnections returns Connections that keeps at most limit connections open. Set its ConnState in the server.
func LimitConnections(limit int) *Connections {
	return &Connections{max: limit, conns: map[net.Conn]*connection{}, idle: list.New(), fresh: list.New()}
}

// ConnState is for http.Server.ConnState.
func (c *Connections) ConnState(conn net.Conn, state http.ConnState) {
	if excess := c.track(conn, state); excess != nil {
		closeAbruptly(excess)
	}
}

// track records the new state of a connection. If there are too many, it returns the one to close.
func (c *Connections) track(conn net.Conn, state http.ConnState) (excess net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	current := c.conns[conn]
	if current == nil {
		if state != http.StateNew {
			return nil // it was closed to make room
		}
		current = &connection{conn: conn}
		c.conns[conn] = current
	}
	current.leaveList()
	switch state {
	case http.StateNew:
		current.joinList(c.fresh)
	case http.StateIdle:
		current.joinList(c.idle)
	case http.StateClosed, http.StateHijacked:
		delete(c.conns, conn)
	case http.StateActive:
	}
	if len(c.conns) <= c.max {
		return nil
	}
	chosen := c.chooseExcess(current)
	chosen.leaveList()
	delete(c.conns, chosen.conn)
	return chosen.conn
}

// chooseExcess returns the connection to close when newest has made them too many.
func (c *Connections) chooseExcess(newest *connection) *connection {
	for _, from := range []struct {
		list  *list.List
		grace time.Duration
	}{{c.idle, idleGrace}, {c.fresh, newGrace}} {
		if e := from.list.Front(); e != nil && time.Since(e.Value.(*connection).since) >= from.grace {
			return e.Value.(*connection)
		}
	}
	return newest
}

func (c *connection) joinList(l *list.List) {
	c.since, c.list = time.Now(), l
	c.element = l.PushBack(c)
}

func (c *connection) leaveList() {
	if c.list != nil {
		c.list.Remove(c.element)
		c.list, c.element = nil, nil
	}
}

// closeAbruptly closes a connection without the closing message of TLS, which could block if the client does not read.
func closeAbruptly(conn net.Conn) {
	if t, ok := conn.(*tls.Conn); ok {
		conn = t.NetConn()
	}
	_ = conn.Close() // an error means that it is closed already
}
