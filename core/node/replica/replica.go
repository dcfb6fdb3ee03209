// Package replica keeps continuous copies of volumes. The leader places each copy as a core.VolumeReplica. Its node
// pulls in rounds (holder.go, round.go), and the node of the volumes answers (source.go).
//
// In a round the source captures one instant of all volumes: as snapshots of btrfs, or in mirrors that it refreshes
// while the programs are frozen. The holder writes that beside its whole copy, syncs, and only then declares it as the
// whole one. So an interrupted round destroys nothing.
//
// The holder measures the age of its data on its own clock. Ages are not stored: only a change of the state is (I14).
package replica

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// sweepEvery is how often the data of former copies is looked for without a change.
const sweepEvery = time.Minute

// Agent is the agent of this node; core/node/agent implements it.
type Agent interface {
	// WhileAtRest calls do while nothing can write to some volumes, and returns for how long programs were frozen.
	WhileAtRest(ctx context.Context, volumes []core.VolumeName, do func(context.Context) error) (time.Duration, error)
	// FetchArtifacts fetches what some services need to start on this node.
	FetchArtifacts(ctx context.Context, services []string) error
	// AdoptVolumes gives the data that moves and failovers have brought its final name.
	AdoptVolumes() error
}

// Config configures a Node. All fields but Bandwidth are required.
type Config struct {
	Node      string
	Dir       volumedir.Dir
	State     *state.State
	Current   func(context.Context) error                              // waits until State has all that was committed
	Dial      func(ctx context.Context, node string) (net.Conn, error) // to Serve of that node
	Agent     func() (Agent, error)
	Bandwidth int64 // bytes a second in each direction; 0: no limit
	Logger    hclog.Logger
}

// Node holds the copies of one node, and sends its volumes to the holders of theirs.
type Node struct {
	cfg       Config
	bandwidth bandwidth

	mu      sync.Mutex
	holders map[string]*holder // by service
	sources map[string]*source // by service
}

// New returns a Node. It holds copies while Run runs.
func New(cfg Config) *Node {
	return &Node{
		cfg: cfg, bandwidth: newBandwidth(cfg.Bandwidth), holders: map[string]*holder{}, sources: map[string]*source{},
	}
}

// Run keeps the copies that the state places on this node, and deletes all others, until ctx ends.
func (n *Node) Run(ctx context.Context, view func() *state.View) error {
	watch := n.cfg.State.Watch(core.KindVolumeReplica)
	defer watch.Stop()
	defer n.stopHolders(func(*holder) bool { return true })
	for {
		next := sweepEvery
		err := n.sync(ctx, view)
		if err != nil {
			n.cfg.Logger.Debug("cannot delete former copies of volumes", "error", err)
			next = sweepEvery / 10
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-watch.Changed():
			watch.Take()
		case <-time.After(next):
		}
	}
}

// sync gives each copy of this node a holder.
func (n *Node) sync(ctx context.Context, view func() *state.View) error {
	now := view()
	n.stopHolders(func(h *holder) bool {
		wanted, _ := state.VolumeReplicas.Get(now, h.replica.ID())
		return !h.isFor(&wanted)
	})
	err := n.sweep(ctx, view)
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, replica := range state.VolumeReplicas.By(now, state.ByNode, n.cfg.Node) {
		if n.holders[replica.Service] == nil {
			n.holders[replica.Service] = newHolder(n, replica, view)
			n.holders[replica.Service].start(ctx)
		}
	}
	return err
}

func (n *Node) stopHolders(selects func(*holder) bool) {
	var stopping []*holder
	n.mu.Lock()
	for service, h := range n.holders {
		if selects(h) {
			stopping = append(stopping, h)
			delete(n.holders, service)
		}
	}
	n.mu.Unlock()
	for _, h := range stopping {
		h.stop()
	}
}

// sweep deletes the data of former copies, and the mirrors for them.
func (n *Node) sweep(ctx context.Context, view func() *state.View) error {
	services, slots := n.findUnused(view())
	if len(services)+len(slots) == 0 {
		return nil
	}
	// After a switch, a copy is the only data. So an old view must not decide, and the volumes take their data first.
	asking, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	agent, err := n.cfg.Agent()
	if err == nil {
		err = n.cfg.Current(asking)
	}
	if err != nil {
		return err
	}
	services, slots = n.findUnused(view())
	err = agent.AdoptVolumes()
	if err != nil {
		return err
	}
	n.stopHolders(func(h *holder) bool { return slices.Contains(services, h.replica.Service) })
	for _, service := range services {
		err := n.cfg.Dir.ForgetHeld(service)
		if err != nil {
			return err
		}
	}
	for _, s := range slots {
		err = errors.Join(err, s.Delete(ctx))
	}
	return err
}

// findUnused returns the services whose copies this node need not keep, and the directories that no copy needs.
func (n *Node) findUnused(r state.Reader) (services []string, slots []volumedir.Slots) {
	dir, used := n.cfg.Dir, map[volumedir.Slots]bool{}
	for _, replica := range state.VolumeReplicas.All(r) {
		for _, v := range replica.Volumes {
			switch n.cfg.Node {
			case replica.Node:
				used[dir.ReplicaSlots(v)] = true
			case replica.Source:
				used[dir.MirrorSlots(v, replica.Node)] = true
			}
		}
	}
	for _, held := range dir.AllHeld() {
		isKept := state.VolumeReplicas.Seq(r, core.VolumeReplicaID(held.Service, n.cfg.Node)) != 0
		for _, v := range held.Volumes {
			// A restored store may not know a copy that is all that is left of a volume.
			vol, _ := state.Volumes.Get(r, v.ID())
			if vol.Exists() && state.WhyUnavailable(r, vol.Node, core.NodeUnreachable) != "" {
				isKept, used[dir.ReplicaSlots(v)] = true, true
			}
		}
		if !isKept {
			services = append(services, held.Service)
		}
	}
	return services, slices.DeleteFunc(dir.AllSlots(), func(s volumedir.Slots) bool { return used[s] })
}

func (n *Node) holderOf(service string) *holder {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.holders[service]
}

// awaitHolder returns the holder of a copy. After a start of the daemon it may not run yet.
func (n *Node) awaitHolder(ctx context.Context, replica *core.VolumeReplica) (*holder, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*requestTimeout)
	defer cancel()
	for {
		h := n.holderOf(replica.Service)
		if h != nil && h.isFor(replica) {
			return h, nil
		}
		if retry.Pause(ctx, 100*time.Millisecond) != nil {
			return nil, fmt.Errorf("node %s keeps no copy of %s", n.cfg.Node, replica.Service)
		}
	}
}

// CatchUp runs one more round for a copy of this node, and returns when it has ended.
func (n *Node) CatchUp(ctx context.Context, replica *core.VolumeReplica) error {
	h, err := n.awaitHolder(ctx, replica)
	if err != nil {
		return err
	}
	return h.runRound(ctx, func() bool { return true })
}

// Reserve ends the current round of a copy, and lets a move make volumes out of its data. It returns the moment of that
// data. The state of the move must already keep further rounds from beginning.
func (n *Node) Reserve(ctx context.Context, replica *core.VolumeReplica, m *core.VolumeMove) (time.Time, error) {
	h, err := n.awaitHolder(ctx, replica)
	if err != nil {
		return time.Time{}, err
	}
	return h.reserve(m)
}

// Describe asks a node about its copy of a service.
func (n *Node) Describe(ctx context.Context, node, service string) (core.VolumeReplicaView, error) {
	began := time.Now()
	got, err := n.ask(ctx, node, &request{Ask: askAge, Service: service})
	if got.View.Age > 0 {
		got.View.Age += core.Duration(time.Since(began))
	}
	return got.View, err
}

// Held describes the copies on this node.
func (n *Node) Held() (all []core.VolumeReplicaView) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, h := range n.holders {
		all = append(all, h.describe())
	}
	return all
}
