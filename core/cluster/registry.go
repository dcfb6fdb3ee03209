package cluster

import (
	"maps"
	"slices"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/aside"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// Registry has the addresses of the other members, and the revoked certificates. It begins with the Record, and follows
// the store from then on. Safe for concurrent use.
type Registry struct {
	mu         sync.RWMutex
	addresses  map[string]string // by node, as in the store
	discovered map[string]string // by node: its new address, until the store has it
	revoked    map[string]string // node by serial number
}

// NewRegistry makes a registry of a record, which may be nil.
func NewRegistry(r *Record) *Registry {
	g := &Registry{addresses: map[string]string{}, discovered: map[string]string{}, revoked: map[string]string{}}
	if r != nil {
		maps.Copy(g.addresses, r.Peers)
	}
	return g
}

// AddRecord adds the addresses of a record.
func (g *Registry) AddRecord(r *Record) {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.Copy(g.addresses, r.Peers)
}

// Resolve returns the address of a node; false: not known.
func (g *Registry) Resolve(node string) (string, bool) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if address, ok := g.discovered[node]; ok {
		return address, true
	}
	address, ok := g.addresses[node]
	return address, ok
}

// Discovered returns the new addresses of members, by node, which the store does not have yet.
func (g *Registry) Discovered() map[string]string {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return maps.Clone(g.discovered)
}

// setDiscovered sets a member's new address, and reports whether it is news. A node that is not a member is ignored.
func (g *Registry) setDiscovered(node, address string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	stored, isMember := g.addresses[node]
	if !isMember || stored == address && g.discovered[node] == "" || g.discovered[node] == address {
		return false
	}
	g.discovered[node] = address
	return true
}

// CheckPeer refuses a peer whose certificate was revoked. A certificate that the store does not have is accepted: the
// CA signs none before the store has it, so it is newer than this replica. A node that lags must be able to hear from a
// leader with such a certificate.
func (g *Registry) CheckPeer(peer identity.Peer) error {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if node, revoked := g.revoked[peer.Serial]; revoked {
		return core.Errorf(core.CodeDenied, "certificate %s of node %q was revoked", peer.Serial, node).
			WithHint("the node was removed from the cluster; it can join again with %s", aside.NewDataDir)
	}
	return nil
}

// Nodes returns the names of the members, sorted.
func (g *Registry) Nodes() []string {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return slices.Sorted(maps.Keys(g.addresses))
}

// Addresses returns the stored addresses of the members, by node.
func (g *Registry) Addresses() map[string]string {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return maps.Clone(g.addresses)
}

// update takes addresses and revoked certificates from the store, and reports which of the two have changed. A view
// without members leaves the addresses as they are.
func (g *Registry) update(r state.Reader) (moved, revoked bool) {
	addresses, revokedNow := map[string]string{}, maps.Collect(state.RevokedCertificates(r))
	for name, m := range state.Members.All(r) {
		if m.State != core.MemberRemoved {
			addresses[name] = m.Address
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(addresses) > 0 && !maps.Equal(addresses, g.addresses) {
		maps.DeleteFunc(g.discovered, func(node, _ string) bool { return addresses[node] != g.addresses[node] })
		g.addresses, moved = addresses, true
	}
	for serial := range revokedNow {
		if _, known := g.revoked[serial]; !known {
			revoked = true
		}
	}
	g.revoked = revokedNow
	return moved, revoked
}
