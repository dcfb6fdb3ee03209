// Package replica keeps continuous copies of volumes. The leader places each copy as a core.VolumeReplica. Its node
// pulls in rounds (holder.go, round.go), and the node of the volumes answers (source.go).
//
// In a round the source captures one instant of all volumes: as snapshots of btrfs, or in mirrors that it refreshes
// while the programs are frozen. The holder writes that beside its whole copy, syncs, and only then declares it as the
// whole one. So an interrupted round destroys nothing.
//
// The holder measures the age of its data on its own clock. Ages are not stored: only a change of the state is (I14).
//
// No round proves that a copy is right. So the holder compares contents with the volumes (verify.go, listing.go) and
// repairs the copy (repair.go): on request and by a schedule (schedule.go), and before each move (move.go).
//
// A source whose disk has gone back in time must not overwrite a newer copy (revert.go).
//
// The package also ends all whole data that the store does not place on the node (sweep.go). It asks the other nodes
// (evidence.go), lets package keep decide, and sets aside what may be the last or the newest data (aside.go).
package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/compare"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// sweepEvery is how often the data of former copies is looked for without a change.
const sweepEvery = time.Minute

// sweepSoon begins the back-off after a sweep that has kept data.
const sweepSoon = 100 * time.Millisecond

// Agent is the agent of this node; core/node/agent implements it.
type Agent interface {
	// WhileAtRest calls do while nothing can write to some volumes, and returns for how long programs were frozen.
	WhileAtRest(ctx context.Context, volumes []core.VolumeName, do func(context.Context) error) (time.Duration, error)
	// FetchArtifacts fetches what some services need to start on this node.
	FetchArtifacts(ctx context.Context, services []string) error
	// AdoptVolumes gives the data that moves and failovers have brought its final name.
	AdoptVolumes() error
	// CheckNoFormerWriter returns an error while an instance that the store counts as gone may write to a volume.
	CheckNoFormerWriter(ctx context.Context, v core.VolumeName) error
}

// Config configures a Node. All fields but Bandwidth, VerifyEvery and VerifyRate are required.
type Config struct {
	Node      string
	Dir       volumedir.Dir
	State     *state.State
	Current   func(context.Context) error                              // waits until State has all that was committed
	Dial      func(ctx context.Context, node string) (net.Conn, error) // to Serve of that node
	Agent     func() (Agent, error)
	Bandwidth int64 // bytes a second in each direction; 0: no limit
	Logger    hclog.Logger

	VerifyEvery time.Duration // the interval of the scheduled comparisons of this node's copies
	VerifyRate  int64         // the bytes that this node reads for all scheduled comparisons in a second
}

// Node holds the copies of one node, and sends its volumes to the holders of theirs.
type Node struct {
	cfg        Config
	bandwidth  bandwidth
	verifyRate *rate.Limiter

	settingAside sync.Mutex    // held while a volume snapshot is incomplete
	wake         chan struct{} // makes Run sweep

	mu      sync.Mutex
	holders map[string]*holder // by service
	sources map[string]*source // by service
	sums    map[movingVolume]*compare.Sums
	asked   map[string]bool // by the id of a copy: CheckNewest has found nothing
}

// New returns a Node. It holds copies while Run runs.
func New(cfg Config) *Node {
	return &Node{
		cfg: cfg, bandwidth: newBandwidth(cfg.Bandwidth), holders: map[string]*holder{}, sources: map[string]*source{},
		wake: make(chan struct{}, 1), sums: map[movingVolume]*compare.Sums{}, asked: map[string]bool{},
		verifyRate: rate.NewLimiter(rate.Limit(cmp.Or(cfg.VerifyRate, core.DefaultVerifyRate)), compare.MaxRead),
	}
}

// Run keeps the copies that the state places on this node, and sweeps all other data, until ctx ends.
func (n *Node) Run(ctx context.Context, view func() *state.View) error {
	watch := n.cfg.State.Watch(core.KindVolumeReplica, core.KindVolume, core.KindCluster, core.KindNodeStatus)
	defer watch.Stop()
	defer n.stopHolders(func(*holder) bool { return true })

	var room sync.WaitGroup
	defer room.Wait()
	room.Go(func() { n.keepRoom(ctx, view) })

	for next := sweepSoon; ; {
		n.syncHolders(ctx, view(), view)
		if err := errors.Join(n.setTransfersAside(ctx, view()), n.sweep(ctx, view), n.reportDiffering(ctx)); err != nil {
			n.cfg.Logger.Debug("former data of volumes stays for now", "error", err)
			next = min(2*next, sweepEvery/10)
		} else {
			next = sweepEvery
		}
		n.dropDeletedMirrors()
		n.dropSums()

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-watch.Changed():
			watch.Take()
			next = sweepSoon
		case <-n.wake:
		case <-time.After(next):
		}
	}
}

// syncHolders gives each copy of this node a holder, and stops the other holders.
func (n *Node) syncHolders(ctx context.Context, r state.Reader, view func() *state.View) {
	n.stopHolders(func(h *holder) bool {
		wanted, _ := state.VolumeReplicas.Get(r, h.replica.ID())
		return !h.isFor(&wanted)
	})

	for _, replica := range state.VolumeReplicas.By(r, state.ByNode, n.cfg.Node) {
		if n.holderOf(replica.Service) != nil {
			continue
		}
		if err := n.inherit(r, &replica); err != nil {
			n.cfg.Logger.Warn("a copy begins without the data that this node has", "service", replica.Service, "error", err)
		}

		h := newHolder(n, replica, view)
		h.start(ctx)
		n.mu.Lock()
		n.holders[replica.Service] = h
		n.mu.Unlock()
	}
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
	if h := n.holderOf(service); h != nil && node == n.cfg.Node {
		return h.describe(), nil
	}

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

// report makes one attempt to write what this node has found.
func (n *Node) report(ctx context.Context, write func(*state.Tx)) error {
	ctx, cancel := context.WithTimeout(ctx, evidenceTimeout)
	defer cancel()
	meta := core.Meta{Principal: "agent:" + n.cfg.Node, Verb: string(core.VerbAgentReport), Origin: n.cfg.Node}
	_, err := n.cfg.State.Update(ctx, meta, func(tx *state.Tx) error {
		write(tx)
		return nil
	})
	return err
}
