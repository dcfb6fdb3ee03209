// Package bridge decides whether a connection comes from the containers or virtual machines of this machine.
//
// Linux accepts a packet for the address of a bridge on every interface, so a listener at 172.17.0.1 is open to each
// neighbour that has a route to it. Binding the socket to the bridge is not the solution: containers in other networks
// of the same engine use that address, too. So the address of the client decides. A neighbour that forges it gets no
// answers, because they go to the bridge.
package bridge

import (
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/sdk"
)

const (
	// maxAge is how long a list of the bridges may admit clients.
	maxAge = 5 * time.Second
	// minAge limits how often refused clients cause a new list.
	minAge = 20 * time.Millisecond
)

// network is an address of a private bridge: one whose ports lead only to containers or virtual machines.
type network struct {
	name     string
	prefix   netip.Prefix // with the address of this machine
	machines bool         // of virtual machines
}

// snapshot has the networks at one time.
type snapshot struct {
	networks []network
	at       time.Time // before they were read
}

// Guard checks clients. The zero value is ready for use.
type Guard struct {
	reading sync.Mutex
	latest  atomic.Pointer[snapshot]
}

// Admits reports whether a client may use a local address. If the address is on a private bridge, the client must be on
// a private bridge of the same kind, or on this machine. Other addresses admit all clients: they are for instances on
// other machines, whose addresses are unknown.
//
// Unless bridges is nil, the client must also be on one of them, or on this machine. The empty name stands for all
// places but the bridges of projects.
func (g *Guard) Admits(local, client netip.Addr, bridges []string) (bool, error) {
	local, client = local.Unmap().WithZone(""), client.Unmap().WithZone("")
	admits := func(s *snapshot) bool { return s.admits(local, client) && s.isOn(bridges, local, client) }
	now := time.Now()
	if s := g.latest.Load(); s != nil && now.Sub(s.at) < maxAge && admits(s) {
		return true, nil
	}
	s, err := g.readSince(now) // an engine may have created the client's bridge a moment ago
	return err == nil && admits(s), err
}

// readSince returns a snapshot that is not older than a time.
func (g *Guard) readSince(since time.Time) (*snapshot, error) {
	g.reading.Lock()
	defer g.reading.Unlock()
	if s := g.latest.Load(); s != nil {
		if !s.at.Before(since) {
			return s, nil
		}
		<-time.After(minAge - time.Since(s.at))
	}
	at := time.Now()
	networks, err := readNetworks()
	if err != nil {
		return nil, err
	}
	s := &snapshot{networks: networks, at: at}
	g.latest.Store(s)
	return s, nil
}

func (s *snapshot) admits(local, client netip.Addr) bool {
	own := slices.IndexFunc(s.networks, func(n network) bool { return n.prefix.Addr() == local })
	if own < 0 || client.IsLoopback() {
		return true
	}
	return slices.ContainsFunc(s.networks, func(n network) bool {
		return n.machines == s.networks[own].machines && n.prefix.Contains(client)
	})
}

func (s *snapshot) isOn(bridges []string, local, client netip.Addr) bool {
	if bridges == nil || client == local || client.IsLoopback() {
		return true
	}

	return slices.Contains(bridges, s.projectBridgeOf(client))
}

// projectBridgeOf returns the bridge of a client's project; empty: it is in none.
func (s *snapshot) projectBridgeOf(client netip.Addr) (name string) {
	for _, n := range s.networks {
		if n.prefix.Contains(client) && strings.HasPrefix(n.name, sdk.ProjectBridgePrefix) {
			name = n.name
		}
	}
	return name
}

// IsInProject reports whether a client that Admits has admitted is a container of a project.
func (g *Guard) IsInProject(client netip.Addr) bool {
	s := g.latest.Load()
	return s != nil && s.projectBridgeOf(client) != ""
}
