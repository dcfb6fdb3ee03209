package replica

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"sync/atomic"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/message"
	"github.com/instarhq/instar/core/platform/compare"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// entryCost is what each entry counts against Config.VerifyRate, in bytes. Small files cost seeks.
const entryCost = 16 << 10

// reading says how both nodes read one volume for a comparison.
type reading struct {
	source    string // the node of the volume
	service   string // of the copy
	volume    core.VolumeName
	move      string // that compares, and for which hashes are kept; empty: none
	isLimited bool
	cache     compare.Cache
	scope     compare.Scope
	progress  *atomic.Int64 // bytes that the source has read; may be nil
}

// compareWith compares a volume of another node with some directories of this one.
func (n *Node) compareWith(ctx context.Context, r reading, dirs []string, visit func(compare.Row)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	asked := &request{
		Ask: askListing, Service: r.service, Volumes: []core.VolumeName{r.volume}, Move: r.move, Limited: r.isLimited,
		Cache: r.cache,
	}
	conn, _, err := n.open(ctx, r.source, asked)
	if err != nil {
		return fmt.Errorf("compare volume %s: %w", r.volume.ID(), err)
	}

	r.scope.Unprivileged = os.Geteuid() != 0
	original := compare.Remote(conn, r.scope, func(bytes int64) {
		if r.progress != nil {
			r.progress.Add(bytes)
		}
	})
	var copies []compare.Listing
	for _, dir := range dirs {
		tree := n.treeFor(asked, dir)
		tree.Scope = r.scope
		copies = append(copies, tree.List)
	}

	if err := compare.Trees(ctx, original, copies, visit); err != nil {
		return fmt.Errorf("compare volume %s with node %s: %w", r.volume.ID(), r.source, err)
	}
	return nil
}

// serveListing sends the hashes of a volume. It reads the volume itself, and no mirror.
func (n *Node) serveListing(ctx context.Context, conn net.Conn, peer string, asked *request) error {
	dir, err := n.findListed(ctx, peer, asked)
	if err != nil {
		return message.Write(conn, answer{Refusal: fmt.Sprintf("%.1000s", err)}) // the peer reports it
	}

	if err := message.Write(conn, answer{}); err != nil {
		return err
	}
	return compare.Serve(ctx, conn, n.treeFor(asked, dir))
}

// findListed returns the directory of a volume, if the store gives its data to the peer.
func (n *Node) findListed(ctx context.Context, peer string, asked *request) (string, error) {
	if asked.Move != "" { // the target may have seen the move first
		ctx, cancel := context.WithTimeout(ctx, 3*requestTimeout)
		defer cancel()
		if err := n.cfg.Current(ctx); err != nil {
			return "", err
		}
	}

	view, v := n.cfg.State.View(), asked.Volumes[0]
	replica, _ := state.VolumeReplicas.Get(view, core.VolumeReplicaID(asked.Service, peer))
	move, _ := state.VolumeMoveOf(view, v.Service)
	isCopied := replica.Source == n.cfg.Node && slices.Contains(replica.Volumes, v)
	isTarget := move.IsActive() && move.From == n.cfg.Node && move.To == peer
	isMoved := isTarget && slices.Contains(move.Volumes, v)
	if !isCopied && !isMoved {
		return "", errors.New("it knows no such copy or move of its volumes")
	}

	if err := state.CheckNotFrozen(view); err != nil {
		return "", err
	}
	if err := state.CheckNotReverted(view, v.Service); err != nil {
		return "", err
	}
	return volumedir.Existing(n.cfg.Dir.Volume(v.Service, v.Name, v.Number))
}

// treeFor returns a directory of this node, to be read as a request says.
func (n *Node) treeFor(asked *request, dir string) compare.Tree {
	tree := compare.Tree{Dir: dir, Cache: asked.Cache}
	if asked.Limited {
		tree.Pace = func(ctx context.Context, bytes int) error {
			if bytes == 0 {
				bytes = entryCost
			}
			return n.verifyRate.WaitN(ctx, bytes)
		}
	}
	if asked.Move == "" {
		return tree
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	key := movingVolume{asked.Move, asked.Volumes[0]}
	if n.sums[key] == nil {
		n.sums[key] = &compare.Sums{}
	}
	tree.Sums = n.sums[key]
	return tree
}

// movingVolume is a volume with the name of its move.
type movingVolume struct {
	move string
	core.VolumeName
}

// dropSums forgets the hashes of the moves that have ended.
func (n *Node) dropSums() {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.sums, func(v movingVolume, _ *compare.Sums) bool {
		move, _ := state.VolumeMoveOf(n.cfg.State.View(), v.Service)
		return move.Name != v.move || !move.IsActive()
	})
}
