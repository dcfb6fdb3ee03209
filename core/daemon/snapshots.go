package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/mod/sumdb/note"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/backup/snapshot"
	"github.com/instarhq/instar/core/platform/bucket"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/raftstore"
)

const (
	// scratchDir is the directory for creating and testing snapshots.
	scratchDir = "tmp"
	// freshFor is the time for which a snapshot waits until the replica has all committed records. Without a leader, the
	// snapshot has the state of this node, because snapshots are most needed then.
	freshFor = 5 * time.Second
)

// snapshots implements api.Snapshots, and snapshot.State with this node's store.
type snapshots struct {
	snapshot.Service
	daemon *Daemon
}

func (d *Daemon) startSnapshots(context.Context) error {
	if err := os.RemoveAll(d.dir.File(scratchDir)); err != nil { // remains after a crash
		return fmt.Errorf("scratch directory: %w", err)
	}
	signer, public, err := d.signer()
	if err != nil {
		return err
	}
	s := &snapshots{daemon: d}
	s.Service = snapshot.Service{State: d.state, Cluster: d.store.ClusterName(), Key: public, Repository: &snapshot.Repository{
		Maker: snapshot.Maker{
			State: s, Artifacts: d.artifacts, Signers: []note.Signer{signer}, Keys: []string{public},
			TempDir: d.dir.File(scratchDir), Manifest: s.manifest, Secrets: d.secrets.Export, Now: d.wall.Now,
		},
		Scratch: tryOut, Patience: bucket.Patience,
	}}
	d.snapshots = s
	return nil
}

// signer returns this node's key for tree heads, exports and snapshots.
func (d *Daemon) signer() (note.Signer, string, error) {
	secret, public, err := d.dir.Signer(d.store.ClusterName(), d.cfg.Node)
	if err != nil {
		return nil, "", err
	}
	signer, err := note.NewSigner(secret)
	if err != nil {
		return nil, "", fmt.Errorf("signing key %s: %w", d.dir.File("signer.key"), err)
	}
	return signer, public, nil
}

// Snapshot implements snapshot.State.
func (s *snapshots) Snapshot(ctx context.Context, w io.Writer) (core.TreeHead, error) {
	fresh, cancel := context.WithTimeout(ctx, freshFor)
	defer cancel()
	if err := s.daemon.current(fresh); err != nil {
		s.daemon.log.Warn("a snapshot may lack the newest records: no leader has confirmed that this node has them", "error", err)
	}
	info, err := s.daemon.store.Snapshot(ctx, w)
	return info.Head, err
}

func (s *snapshots) manifest() core.Manifest {
	d := s.daemon
	m := core.Manifest{
		Cluster: d.store.ClusterName(), ClusterID: d.store.ClusterID(), Generation: d.store.Generation(),
		Node: d.cfg.Node, Version: d.cfg.Version, Level: d.cfg.level(),
	}
	if c, ok := state.Clusters.Get(d.state.View(), core.ClusterObject); ok {
		m.Level = c.Level
	}
	return m
}

// tryOut implements snapshot.Scratch: it starts a new store and restores the snapshot there, as on an empty machine.
func tryOut(ctx context.Context, dir string, file io.Reader) (services int, head core.TreeHead, err error) {
	store, err := raftstore.Open(ctx, raftstore.Config{Dir: dir, Node: "drill"})
	if err != nil {
		return 0, head, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	receipt, err := store.Restore(ctx, file, core.Meta{Principal: "drill", Verb: "snapshot.drill"})
	if err != nil {
		return 0, head, err
	}
	object, err := store.Get(ctx, core.KindLineage, receipt.Origin, 0)
	if err != nil {
		return 0, head, err
	}
	var lineage core.Lineage
	if err := json.Unmarshal(object.Value, &lineage); err != nil {
		return 0, head, fmt.Errorf("drill: %w", err)
	}
	objects, err := store.List(ctx, core.KindService, "", 0)
	return len(objects), lineage.Previous, err
}
