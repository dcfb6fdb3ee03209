package daemon

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/bucket"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/snapshotfile"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/raftstore"
)

// checkPackedFormat returns an error while a member could not read packed history or holes.
func (d *Daemon) checkPackedFormat() error {
	const what = "a store with packed history or holes"
	view := d.state.View()
	_, knowsCluster := state.Clusters.Get(view, core.ClusterObject)
	switch {
	case d.cfg.level() < core.LevelLasting:
		return core.Errorf(core.CodeUnsupported, "%s needs stored formats of level %d", what, core.LevelLasting)
	case d.member != nil && !knowsCluster:
		return core.Errorf(core.CodeUnavailable, "node %q does not know the level of its cluster yet", d.cfg.Node)
	}
	return state.CheckLevel(view, what, core.LevelLasting)
}

// awaitUsableStore returns when all current objects can be read. A member waits until another one supplies the damaged
// records. It votes meanwhile, so the cluster keeps its quorum.
func (d *Daemon) awaitUsableStore(ctx context.Context) error {
	const remedy = "stop instard, and give it a snapshot file or the state.instar of a backup: instard repair FILE"
	if !d.store.Damage().Severe {
		return nil
	}
	if servers, _ := d.store.Servers(); d.member == nil || len(servers) < 2 {
		damage := fmt.Errorf("the store in %s is damaged: %s", d.dir.File("store"), d.store.Damage().Text)
		if raftstore.CanRebuild(d.dir.File("store")) {
			return unusable(damage, d.adviseOnStore(true)+". Or "+remedy)
		}
		return unusable(damage, remedy+". If none has these records, "+d.adviseOnStore(true))
	}

	defer d.member.wait(d.member.waits())
	d.member.wait("another node to repair its store: " + d.store.Damage().Text + ". If none can, " + remedy)
	for tick := time.Tick(identityEvery); d.store.Damage().Severe; {
		select {
		case <-tick:
		case <-ctx.Done():
			return ctx.Err()
		case <-d.ctx.Done():
			return context.Cause(d.ctx)
		}
	}
	return nil
}

// CheckState implements restore.Check.
func CheckState(ctx context.Context, dir string, content io.Reader, acceptDamage bool) error {
	return raftstore.CheckSnapshot(ctx, dir, content, acceptDamage)
}

// RepairStore repairs the store of a stopped node from the snapshot file at an address.
func RepairStore(ctx context.Context, dataDir, address string) (result core.StoreRepair, err error) {
	dir, err := datadir.Open(dataDir, false)
	if err != nil {
		return result, err
	}
	defer func() { _ = dir.Close() }() // only the lock

	file, err := bucket.OpenFile(ctx, address)
	if err != nil {
		return result, err
	}
	defer func() { _ = file.Close() }() // only read

	err = snapshotfile.ReadState(file, func(content io.Reader) (err error) {
		result, err = raftstore.RepairStopped(ctx, dir.File("store"), content)
		return err
	})
	return result, err
}
