package mesh

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
)

// A dial begins on the path that has worked last. If that is slow or fails, the other paths join, and the first
// complete handshake wins.

const (
	// headStart is how long the other paths wait for the TCP connection of the first. The kernels make it, so it is
	// fast also on a starved machine.
	headStart = 300 * time.Millisecond
	// slowHandshake is how long they wait for its TLS handshake, which has the first large packets.
	slowHandshake = time.Second
	// maxCarriers limits the detours of one race. Each race draws its own.
	maxCarriers = 2
)

// race is one dial.
type race struct {
	mesh           *Mesh
	node, protocol string
	// isThorough tries the other paths also after a refusal, which may come from a firewall on one link.
	isThorough bool

	first       path
	isConnected atomic.Bool // the first path has its TCP connection
	hasWidened  bool        // the other paths have begun
	running     int
	results     chan attempt
}

// attempt is the result of one path.
type attempt struct {
	conn *Conn
	err  error
	path path
}

// run returns the connection of the winner, or the error of the direct path.
func (r *race) run(ctx context.Context) (*Conn, error) {
	ctx, cancel := r.mesh.limitDial(ctx)
	defer cancel()
	r.first = r.mesh.pathTo(r.node)
	r.results = make(chan attempt)
	r.begin(ctx, r.first, func() { r.isConnected.Store(true) })
	unconnected, slow := time.After(headStart), time.After(slowHandshake)

	var failure error
	for r.running > 0 {
		select {
		case <-unconnected:
			if !r.isConnected.Load() {
				r.widen(ctx)
			}
		case <-slow:
			r.widen(ctx)
		case a := <-r.results:
			r.running--
			if a.err == nil {
				go r.closeLosers()
				r.mesh.usePath(r.node, r.first, a.path, !r.isConnected.Load())
				return a.conn, nil
			}

			if failure == nil || a.path == direct {
				failure = a.err
			}
			if !r.isFinal(a) {
				r.widen(ctx)
			}
		}
	}
	return nil, failure
}

// isFinal reports whether the node itself has answered, so that no other path can do better.
func (r *race) isFinal(a attempt) bool {
	if a.path != direct {
		return false
	}

	// Raft must learn at once that its leader has ended.
	if errors.Is(a.err, syscall.ECONNREFUSED) && !r.isThorough {
		r.mesh.suspect(r.node, refusalPause)
		return true
	}
	return r.isConnected.Load()
}

func (r *race) begin(ctx context.Context, p path, connected func()) {
	r.running++
	go func() {
		conn, err := r.mesh.dialPath(ctx, p, r.node, r.protocol, connected)
		r.results <- attempt{conn, err, p}
	}()
}

// widen begins the other paths, once.
func (r *race) widen(ctx context.Context) {
	if r.hasWidened || ctx.Err() != nil {
		return
	}
	r.hasWidened = true

	// Small packets are no help on a link that drops the first packet. A second try is, if that was bad luck.
	isLinkSilent := r.first == direct && !r.isConnected.Load()
	paths := r.mesh.detoursTo(r.node)
	if r.first != direct || isLinkSilent {
		paths = append(paths, direct)
	}
	if !isLinkSilent && r.first != narrow {
		paths = append(paths, narrow)
	}
	for _, p := range paths {
		r.begin(ctx, p, func() {})
	}
}

func (r *race) closeLosers() {
	for range r.running {
		if a := <-r.results; a.err == nil {
			a.conn.closeNow()
		}
	}
}

// detoursTo draws carriers among the members that this node reaches without one.
func (m *Mesh) detoursTo(node string) (paths []path) {
	carriers := slices.DeleteFunc(m.cfg.Members(), func(member string) bool {
		return member == node || member == m.cfg.Node || m.pathTo(member).carrier != ""
	})
	rand.Shuffle(len(carriers), func(i, j int) { carriers[i], carriers[j] = carriers[j], carriers[i] })
	for _, carrier := range carriers[:min(len(carriers), maxCarriers)] {
		paths = append(paths, path{carrier: carrier})
	}
	return paths
}
