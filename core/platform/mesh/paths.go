package mesh

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/pulse"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// stallEvery is how often the mesh looks for connections whose data is not acknowledged.
	stallEvery = 500 * time.Millisecond
	// mostTimeouts in a row end a connection; they take at least 25 s. That matters for copies of volumes, which have no
	// shorter limit. If a link drops only large packets, the keep-alives arrive, and the kernel tries for 15 minutes.
	mostTimeouts = 7
	// refusalPause is the least time between two searches for a path to a node that refuses connections. Usually its
	// instard is only stopped.
	refusalPause = 5 * time.Second
	// While another path is in use, the direct one is tried every probeEvery, for at most probeLimit.
	probeEvery = 2 * time.Second
	probeLimit = 3 * time.Second
)

// path is a way to a node.
type path struct {
	carrier  string // the member that passes the bytes on; empty: none
	isNarrow bool   // it uses only small packets, which pass a link with a wrong MTU
}

var (
	direct = path{}
	narrow = path{isNarrow: true}
)

// route is what the mesh knows about its paths to one node. Mesh.mu guards it.
type route struct {
	path        path // that dials try first
	isWatched   bool // awaitDirect runs
	isLasting   bool // the direct path has failed for Limits.Settle
	isSearching bool
	searched    time.Time
}

// routeTo returns the route to a node; the lock is held.
func (m *Mesh) routeTo(node string) *route {
	if m.routes[node] == nil {
		m.routes[node] = &route{}
	}
	return m.routes[node]
}

func (m *Mesh) pathTo(node string) path {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r := m.routes[node]; r != nil {
		return r.path
	}
	return direct
}

// usePath makes the winner of a race the first path of later dials. If the former path is dead, it closes the
// connections on it, because each of their users would wait for its own timeout.
func (m *Mesh) usePath(node string, former, winner path, isFormerDead bool) {
	m.mu.Lock()
	r := m.routeTo(node)
	isChange := winner != former && r.path == former && !m.closed
	if isChange {
		r.path = winner
		m.signalPaths()
	}
	if isChange && !r.isWatched {
		r.isWatched = true
		m.group.Go(func() { m.awaitDirect(node) })
	}
	m.mu.Unlock()
	if !isChange {
		return
	}

	m.log.Info("a node is reached on another path", "node", node, "through", winner.carrier,
		"small_packets", winner.isNarrow)
	for _, c := range m.outgoingTo(node) {
		if isFormerDead && c.path == former {
			c.abort()
		}
	}
}

func (m *Mesh) outgoingTo(node string) (conns []*Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for c := range m.conns {
		if !c.incoming && c.Peer.Node == node {
			conns = append(conns, c)
		}
	}
	return conns
}

// watchStalls finds the links that break under open connections, until the mesh is closed.
func (m *Mesh) watchStalls() {
	ticker := pulse.NewTicker(stallEvery)
	defer ticker.Stop()
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-ticker.C:
		}

		m.mu.Lock()
		conns := m.allConns()
		m.mu.Unlock()
		for _, c := range conns {
			switch timeouts := timeoutsOf(socketOf(c)); {
			case timeouts >= mostTimeouts:
				c.abort() // its user dials again, and so finds a path that works
			case c.incoming || timeouts == 0:
			case c.path == m.pathTo(c.Peer.Node):
				m.suspect(c.Peer.Node, 0)
			case c.state.NegotiatedProtocol != Volume: // a move outlasts a lost packet
				c.abort()
			}
		}
	}
}

// suspect starts a race in the background, unless one runs or has begun less than pause ago. If the path in use still
// works, it wins, and nothing changes.
func (m *Mesh) suspect(node string, pause time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.routeTo(node)
	if r.isSearching || m.closed || time.Since(r.searched) < pause {
		return
	}

	r.isSearching = true
	r.searched = time.Now()
	m.group.Go(func() {
		search := race{mesh: m, node: node, protocol: RPC, isThorough: true}
		if conn, err := search.run(m.ctx); err == nil {
			conn.closeUnused()
		}

		m.mu.Lock()
		defer m.mu.Unlock()
		r.isSearching = false
	})
}

// awaitDirect tries the direct path to a node while another one is in use. It returns to the direct path when that has
// worked for Limits.Settle, or when the other path fails, too.
func (m *Mesh) awaitDirect(node string) {
	worked, failed := time.Now(), time.Now() // when the direct path last did
	for retry.Pause(m.ctx, min(probeEvery, m.cfg.Limits.Settle)) == nil {
		other := m.pathTo(node)
		if other == direct {
			break
		}

		if m.works(node, direct) {
			worked = time.Now()
		} else {
			failed = time.Now()
			if !m.works(node, other) {
				break // the node itself is away, so there is no link to blame
			}
		}

		if time.Since(failed) >= m.cfg.Limits.Settle {
			break
		}
		if time.Since(worked) >= m.cfg.Limits.Settle {
			m.changeRoute(node, func(r *route) { r.isLasting = true })
		}
	}

	m.changeRoute(node, func(r *route) {
		r.path = direct
		r.isWatched = false
		r.isLasting = false
	})
	if time.Since(failed) >= m.cfg.Limits.Settle {
		m.leaveDetours(node)
	}
}

// leaveDetours closes the connections on detours that would never end by themselves, so that they do not depend on
// their carrier any longer.
func (m *Mesh) leaveDetours(node string) {
	m.log.Info("a node is reached directly again", "node", node)
	m.client.CloseIdleConnections()
	for _, c := range m.outgoingTo(node) {
		protocol := c.state.NegotiatedProtocol
		isEndless := protocol == Raft || protocol == Propose
		if isEndless && c.path.carrier != "" {
			c.closeNow()
		}
	}
}

func (m *Mesh) works(node string, p path) bool {
	ctx, cancel := context.WithTimeout(m.ctx, probeLimit)
	defer cancel()
	conn, err := m.dialPath(ctx, p, node, RPC, func() {})
	if err != nil {
		return false
	}
	conn.closeUnused()
	return true
}

func (m *Mesh) changeRoute(node string, change func(*route)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.routeTo(node)
	before := *r
	change(r)
	if *r != before {
		m.signalPaths()
	}
}

func (m *Mesh) signalPaths() {
	select {
	case m.pathsChanged <- struct{}{}:
	default:
	}
}

// Detours returns the nodes to which the direct path has failed for Limits.Settle while another path works.
func (m *Mesh) Detours() map[string]core.Detour {
	m.mu.Lock()
	defer m.mu.Unlock()
	detours := map[string]core.Detour{}
	for node, r := range m.routes {
		if r.isLasting && r.path != direct {
			detours[node] = core.Detour{Carrier: r.path.carrier}
		}
	}
	return detours
}

// IsDirect reports whether dials to a node try the direct path first.
func (m *Mesh) IsDirect(node string) bool { return m.pathTo(node) == direct }

// Check looks for a path to a node in the background, for a caller that has a reason to doubt the link.
func (m *Mesh) Check(node string) { m.suspect(node, refusalPause) }

// PathsChanged receives a value when the results of Detours or IsDirect may have changed. It has one reader.
func (m *Mesh) PathsChanged() <-chan struct{} { return m.pathsChanged }
