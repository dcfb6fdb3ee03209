package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/state"
)

// reloadLimit is the time for which a restore waits until the view has the restored state.
const reloadLimit = time.Minute

// Running restores snapshots in a running cluster. All fields are required.
type Running struct {
	Node  Node
	State *state.State
	// LoadArtifacts finds the artifacts that a restore has stored in the data directory.
	LoadArtifacts func() error
	Stopping      <-chan struct{} // closed when the daemon ends
	Restart       func()          // ends the daemon, and starts it again
}

// Restore replaces the state of the cluster by a snapshot, on the leader. After CodeTimeout it may be in place.
func (r *Running) Restore(ctx context.Context, meta core.Meta, file io.Reader, options Options) (core.Receipt, error) {
	node := r.Node
	node.acceptsDamage = options.AcceptDamage
	if options.AcceptLostSecrets || options.IfUnused { // an unused node has no secrets to lose
		node.Keys = nil
	}
	if options.IfUnused {
		if err := node.checkUnused(ctx); err != nil {
			return core.Receipt{}, err
		}
		node.replacesUnused = true
	}
	before, cluster := node.Store.Origin(), node.Store.ClusterID()
	receipt, err := node.restoreRunning(ctx, meta, file, options.Rebuild)
	if node.Store.ClusterID() != cluster { // the drivers and other parts have the former identity
		r.Restart()
		return receipt, err
	}
	if origin := node.Store.Origin(); origin != before { // also after an error, such as a client that has disconnected
		r.awaitOrigin(origin)
		err = errors.Join(err, r.LoadArtifacts())
	}
	return receipt, err
}

// awaitOrigin waits until the view has the state after a restore. With the earlier view, the data of the snapshot's
// volumes would seem unneeded, and be deleted.
func (r *Running) awaitOrigin(origin string) {
	watch := r.State.Watch()
	defer watch.Stop()
	limit := time.NewTimer(reloadLimit)
	defer limit.Stop()
	for state.Lineages.Seq(r.State.View(), origin) == 0 {
		select {
		case <-watch.Changed():
			watch.Take()
		case <-limit.C:
			return
		case <-r.Stopping:
			return
		}
	}
}

func (n *Node) restoreRunning(
	ctx context.Context, meta core.Meta, snapshot io.Reader, rebuild bool,
) (core.Receipt, error) {
	if !n.Store.IsLeader() {
		return core.Receipt{}, core.Errorf(core.CodeUnsupported,
			"node %q is not the leader; a running cluster is restored on its leader, %q", n.Name, n.Store.Leader()).
			WithHint("run the same command against %s", n.Store.Leader())
	}
	scratch := n.Dir.File(datadir.Scratch)
	if err := os.MkdirAll(scratch, 0o700); err != nil {
		return core.Receipt{}, fmt.Errorf("restore: %w", err)
	}
	file, err := os.CreateTemp(scratch, "restore-*")
	if err != nil {
		return core.Receipt{}, fmt.Errorf("restore: %w", err)
	}
	defer func() { _ = os.Remove(file.Name()) }()
	defer func() { _ = file.Close() }() // only read since it was checked
	manifest, err := receive(file.Name(), snapshot)
	if err != nil {
		return core.Receipt{}, err
	}
	if err := checkRoomToUnpack(n.Dir, &manifest); err != nil {
		return core.Receipt{}, err
	}
	return n.replace(ctx, meta, file, rebuild, n.keepMembership)
}
