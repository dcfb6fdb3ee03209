package cluster

import (
	"context"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// A member whose address has changed reports it to the leader, which writes it into the store.
//
// When all members have moved at once, the store has only old addresses, and without a leader it cannot get new ones.
// Each member then connects to the addresses in its configuration, learns from the certificate which member answers,
// and tells it its own address. So the members find each other, elect a leader, and report their addresses.

type addressRequest struct {
	Address string `json:"address"`
}

// locationAnswer has the new addresses of other members that a member has discovered.
type locationAnswer struct {
	Discovered map[string]string `json:"found"`
	// Stored has the addresses in its store, which may be newer or older than those of the caller.
	Stored map[string]string `json:"stored,omitempty"`
}

// checkAddress refuses an address at which other machines cannot reach a node.
func checkAddress(address string) error {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || port == "" || port == "0" {
		return core.Errorf(core.CodeInvalid, "%q is not a valid cluster address (example: 10.0.0.1:4748)", address)
	}
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		return core.Errorf(core.CodeInvalid, "other machines cannot reach a node at the cluster address %q", address).
			WithHint("set cluster { advertise = \"10.0.0.1:4748\" } in its configuration")
	}
	return nil
}

// FindOriginal returns the old address of this node if a node of its name still runs there; empty: none does. Then this
// machine is a clone, which would take the place of the original in the cluster and run its instances a second time.
func (c *Cluster) FindOriginal(ctx context.Context) string {
	m, ok := state.Members.Get(c.cfg.State.View(), c.cfg.Node)
	if !ok || m.State == core.MemberRemoved || m.Address == c.cfg.Address || !c.runsElsewhere(ctx, m.Address) {
		return ""
	}
	return m.Address
}

// AwaitSuccessor returns the address of a running clone that has become the member while this machine was off. The
// store of this machine cannot tell, because the leader sends its records to the clone.
func (c *Cluster) AwaitSuccessor(ctx context.Context) (string, error) {
	for retry.Pause(ctx, retryEvery) == nil {
		address := c.findOtherAddress(ctx)
		if address == "" {
			continue
		}
		if c.runsElsewhere(ctx, address) {
			return address, nil
		}

		// The clone is off, so the node moves back.
		if err := c.callOtherLeader(ctx, addressPath, addressRequest{Address: c.cfg.Address}, nil); err != nil {
			c.log.Debug("the cluster has another address of this node", "address", address, "error", err)
		}
	}
	return "", ctx.Err()
}

// findOtherAddress returns where the leader looks for this node, if no leader calls here; empty: here, or unknown.
func (c *Cluster) findOtherAddress(ctx context.Context) string {
	if c.cfg.Raft.Leader() != "" {
		return ""
	}

	var stored addressRequest
	if c.callOtherLeader(ctx, storedPath, struct{}{}, &stored) != nil || stored.Address == c.cfg.Address {
		return ""
	}
	return stored.Address
}

// hasSuccessor makes one quick attempt at what AwaitSuccessor does.
func (c *Cluster) hasSuccessor(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	address := c.findOtherAddress(ctx)
	return address != "" && c.runsElsewhere(ctx, address)
}

// tellAddress returns the stored address of the member that asks.
func (c *Cluster) tellAddress(_ context.Context, peer mesh.Peer, _ struct{}) (addressRequest, error) {
	m, err := state.Members.Find(c.cfg.State.View(), peer.Node)
	return addressRequest{Address: m.Address}, err
}

// runsElsewhere reports whether another process answers as this node at an address.
func (c *Cluster) runsElsewhere(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	client := &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return c.cfg.Mesh.DialAddress(ctx, address, c.cfg.Node, mesh.RPC)
		},
	}}
	var other core.Replica
	err := call(ctx, client, http.MethodGet, "http://member"+replicaPath, nil, &other)
	return err == nil && !other.Started.Equal(c.started) // a machine can have both addresses
}

// reportAddress reports this node's address to the leader if the store has another one. It returns true when the store
// has the right one.
func (c *Cluster) reportAddress(ctx context.Context) bool {
	m, ok := state.Members.Get(c.cfg.State.View(), c.cfg.Node)
	if !ok || m.State == core.MemberRemoved {
		return false
	}
	if m.Address == c.cfg.Address {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	err := c.callLeader(ctx, addressPath, addressRequest{Address: c.cfg.Address}, nil)
	if err != nil {
		c.log.Warn("the cluster does not know the new address of this node yet", "address", c.cfg.Address, "error", err)
		return false
	}
	c.log.Info("this node has another address", "before", m.Address, "now", c.cfg.Address)
	return true
}

// storeAddress writes the new address of the member that reports it.
func (c *Cluster) storeAddress(ctx context.Context, peer mesh.Peer, request addressRequest) (struct{}, error) {
	if err := checkAddress(request.Address); err != nil {
		return struct{}{}, err
	}
	if err := c.checkAnswers(ctx, peer.Node, request.Address); err != nil {
		return struct{}{}, err
	}
	return struct{}{}, c.updatePeer(ctx, peer, core.VerbClusterMove, "the node is reached there from now on",
		func(tx *state.Tx, m *core.Member) error {
			for name, other := range state.Members.All(tx) {
				if address, known := c.cfg.Registry.Resolve(name); known && address != request.Address {
					continue // it has moved, too, and has not reported its new address yet
				}
				if name != m.Name && other.State != core.MemberRemoved && other.Address == request.Address {
					return core.Errorf(core.CodeConflict, "node %q has the address %s", name, request.Address).
						WithObject(core.KindMember, name)
				}
			}
			if m.Address != request.Address {
				m.Address = request.Address
				state.Members.Put(tx, m.Name, *m)
			}
			return nil
		})
}

// checkAnswers refuses an address at which this node does not reach another member. That member would never get the
// record of its wrong address, and so would not report the right one after a correction.
func (c *Cluster) checkAnswers(ctx context.Context, node, address string) error {
	if node == c.cfg.Node {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := c.cfg.Mesh.DialAddress(ctx, address, node, mesh.RPC)
	if err != nil {
		return core.Errorf(core.CodeConflict, "node %q does not reach node %q at %s: %v", c.cfg.Node, node, address, err)
	}
	_ = conn.Close() // only the handshake was needed
	return nil
}

// discoverMembers looks for other members while this one has no leader, or while the store has an old address of it.
func (c *Cluster) discoverMembers(ctx context.Context) {
	if len(c.cfg.Peers) == 0 {
		return
	}
	tick := time.NewTicker(retryEvery)
	defer tick.Stop()
	for {
		if c.needsDiscovery() && !c.hasSuccessor(ctx) { // else the members would turn away from the successor
			c.tryAddresses(ctx)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (c *Cluster) needsDiscovery() bool {
	m, ok := state.Members.Get(c.cfg.State.View(), c.cfg.Node)
	return c.cfg.Raft.Leader() == "" || ok && m.Address != c.cfg.Address
}

// tryAddresses connects to every address of the configuration, and to the discovered ones.
func (c *Cluster) tryAddresses(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	var group sync.WaitGroup
	defer group.Wait()
	discovered := slices.Collect(maps.Values(c.cfg.Registry.Discovered()))
	for _, address := range slices.Compact(slices.Sorted(slices.Values(append(discovered, c.cfg.Peers...)))) {
		if address != c.cfg.Address {
			group.Go(func() { c.exchangeLocation(ctx, address) })
		}
	}
}

// exchangeLocation finds out which member is at an address, tells it this node's address, and learns the addresses that
// it has discovered.
func (c *Cluster) exchangeLocation(ctx context.Context, address string) {
	conn, err := c.cfg.Mesh.DialAddress(ctx, address, "", mesh.RPC)
	if err != nil {
		c.log.Debug("no member answers at an address of the configuration", "address", address, "error", err)
		return
	}
	node := conn.Peer.Node
	_ = conn.Close() // only the peer's name was needed
	if node == c.cfg.Node {
		return
	}
	if c.cfg.Registry.setDiscovered(node, address) {
		c.log.Info("a member was found at another address", "node", node, "address", address)
	}
	var answer locationAnswer
	if err := c.callNode(ctx, node, http.MethodPost, locationPath, addressRequest{Address: c.cfg.Address},
		&answer); err != nil {
		c.log.Debug("a member was not told this node's address", "node", node, "error", err)
		return
	}
	for other, at := range answer.Discovered {
		if other != c.cfg.Node && checkAddress(at) == nil {
			c.cfg.Registry.setDiscovered(other, at)
		}
	}
	c.tryStored(ctx, answer.Stored)
}

// tryStored takes those addresses from another member's store at which the right member answers.
func (c *Cluster) tryStored(ctx context.Context, stored map[string]string) {
	var group sync.WaitGroup
	defer group.Wait()
	for node, address := range stored {
		known, isMember := c.cfg.Registry.Resolve(node)
		if !isMember || known == address || node == c.cfg.Node {
			continue
		}

		group.Go(func() {
			if c.checkAnswers(ctx, node, address) == nil && c.cfg.Registry.setDiscovered(node, address) {
				c.log.Info("a member was found at another address", "node", node, "address", address)
			}
		})
	}
}

// receiveLocation takes the address of a member from exchangeLocation.
func (c *Cluster) receiveLocation(w http.ResponseWriter, r *http.Request) {
	var request addressRequest
	err := decode(r, &request)
	if err == nil {
		err = checkAddress(request.Address)
	}
	peer, ok := mesh.PeerOf(r.Context())
	if err == nil && (!ok || peer.Node == c.cfg.Node) {
		err = core.Errorf(core.CodeInvalid, "a node must send its address to other nodes, not to itself")
	}
	if err != nil {
		c.respond(w, nil, err)
		return
	}
	if c.cfg.Registry.setDiscovered(peer.Node, request.Address) {
		c.log.Info("a member reports another address", "node", peer.Node, "address", request.Address)
	}
	c.respond(w, locationAnswer{Discovered: c.cfg.Registry.Discovered(), Stored: c.cfg.Registry.Addresses()}, nil)
}
