package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/platform/bucket"
	"github.com/instarhq/instar/core/platform/snapshotfile"
	"github.com/instarhq/instar/core/platform/volumedir"
)

// Scratch restores a state into an empty directory, like a new cluster, and returns the result.
type Scratch func(ctx context.Context, dir string, state io.Reader) (services int, head core.TreeHead, err error)

// Repository saves, lists, checks and prunes snapshots in directories and buckets.
type Repository struct {
	Maker   Maker
	Scratch Scratch
	// Patience is the time for which a bucket's server may be silent before a request is repeated: see bucket.Patience.
	Patience time.Duration
}

// Save creates a snapshot and stores it at address.
func (k *Repository) Save(
	ctx context.Context, address string, parts core.SnapshotParts,
) (core.SnapshotFile, core.Manifest, error) {
	place, err := bucket.Open(ctx, address, k.Patience)
	if err != nil {
		return core.SnapshotFile{}, core.Manifest{}, err
	}
	defer func() { _ = place.Close() }() // it has no buffered data
	spool, err := os.CreateTemp(k.Maker.TempDir, "snapshot-*.instar")
	if errors.Is(err, os.ErrNotExist) {
		if err = os.MkdirAll(k.Maker.TempDir, 0o700); err == nil {
			spool, err = os.CreateTemp(k.Maker.TempDir, "snapshot-*.instar")
		}
	}
	if err != nil {
		return core.SnapshotFile{}, core.Manifest{}, fmt.Errorf("snapshot: %w", err)
	}
	defer func() { _ = os.Remove(spool.Name()) }()
	defer func() { _ = spool.Close() }() // the file was read completely
	// The name describes the content, so the file must be complete first.
	out := volumedir.Spare(spool)
	manifest, err := k.Maker.Write(ctx, out, parts)
	if err == nil {
		err = out.Check()
	}
	if err != nil {
		return core.SnapshotFile{}, manifest, err
	}
	size, err := spool.Seek(0, io.SeekCurrent)
	if err == nil {
		_, err = spool.Seek(0, io.SeekStart)
	}
	if err != nil {
		return core.SnapshotFile{}, manifest, fmt.Errorf("snapshot: %w", err)
	}
	file := core.SnapshotFile{
		Name: Name(&manifest), Bytes: size, Time: manifest.Created.Truncate(time.Second), Seq: manifest.Head.Size,
	}
	if parts.Encrypt {
		file.Name = encryptedName(&manifest)
	}
	return file, manifest, place.Put(ctx, file.Name, size, spool)
}

// List returns the snapshots of a cluster at address, the newest first. Empty: of all clusters.
func (k *Repository) List(ctx context.Context, address, cluster string) ([]core.SnapshotFile, error) {
	place, err := bucket.Open(ctx, address, k.Patience)
	if err != nil {
		return nil, err
	}
	defer func() { _ = place.Close() }()
	return listFiles(ctx, place, cluster)
}

// Prune deletes the snapshots that exceed the retention, and returns them. A file stays if it may have data that all
// newer ones lack.
func (k *Repository) Prune(
	ctx context.Context, address, cluster string, keep int, keepFor time.Duration,
) ([]core.SnapshotFile, error) {
	return k.prune(ctx, address, cluster, keep, keepFor, false)
}

// PruneAfterComplete is Prune for a caller that has just saved a snapshot with all the data that the operator needs.
func (k *Repository) PruneAfterComplete(
	ctx context.Context, address, cluster string, keep int, keepFor time.Duration,
) ([]core.SnapshotFile, error) {
	return k.prune(ctx, address, cluster, keep, keepFor, true)
}

func (k *Repository) prune(
	ctx context.Context, address, cluster string, keep int, keepFor time.Duration, isAfterComplete bool,
) ([]core.SnapshotFile, error) {
	if cluster == "" || (keep <= 0 && keepFor <= 0) {
		return nil, core.Errorf(core.CodeInvalid, "the retention is empty").
			WithHint("give -keep N, -keep-for DURATION, or both")
	}
	place, err := bucket.Open(ctx, address, k.Patience)
	if err != nil {
		return nil, err
	}
	defer func() { _ = place.Close() }()
	files, err := listFiles(ctx, place, cluster)
	if err != nil {
		return nil, err
	}

	expired := Expired(files, keep, keepFor, k.Maker.Now())
	if len(expired) == 0 {
		return nil, nil
	}

	var spared []string
	if isAfterComplete {
		spared, err = findLastDataAfterComplete(ctx, place, files, expired)
	} else {
		spared, err = findLastData(ctx, place, files, true)
	}
	if err != nil {
		return nil, fmt.Errorf("nothing is deleted: %w", err)
	}
	expired = slices.DeleteFunc(expired, func(f core.SnapshotFile) bool { return slices.Contains(spared, f.Name) })

	for i, f := range expired {
		if err := place.Delete(ctx, f.Name); err != nil {
			return expired[:i], err
		}
	}
	return expired, nil
}

// Verify reads a complete snapshot. With deep it also restores the snapshot into a scratch directory, which checks
// every record, the Merkle tree, and every object.
func (k *Repository) Verify(
	ctx context.Context, r io.Reader, trust audit.Trust, deep bool,
) (core.SnapshotReport, error) {
	began := k.Maker.Now()
	snapshot, err := snapshotfile.Open(r, trust)
	if err != nil {
		return core.SnapshotReport{}, err
	}
	defer snapshot.Close()
	report := core.SnapshotReport{
		Manifest: snapshot.Manifest, SignedBy: snapshot.SignedBy, Records: snapshot.Manifest.Head.Size,
	}
	if err := snapshotfile.CheckDamage(&report.Manifest); err != nil {
		return report, err
	}
	if deep {
		if err := k.restore(ctx, snapshot, &report); err != nil {
			return report, err
		}
		report.Took = core.Duration(k.Maker.Now().Sub(began).Round(time.Millisecond))
	}
	if err := snapshot.Verify(); err != nil {
		return report, err
	}
	if !deep {
		report.Took = core.Duration(k.Maker.Now().Sub(began).Round(time.Millisecond))
	}
	return report, nil
}

func (k *Repository) restore(ctx context.Context, snapshot *snapshotfile.Reader, report *core.SnapshotReport) error {
	if err := os.MkdirAll(k.Maker.TempDir, 0o700); err != nil {
		return fmt.Errorf("drill: %w", err)
	}
	dir, err := os.MkdirTemp(k.Maker.TempDir, "drill-")
	if err != nil {
		return fmt.Errorf("drill: %w", err)
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := volumedir.CheckRoomFor(dir, "the state", snapshot.Manifest.State.Bytes); err != nil {
		return err
	}
	state, err := snapshot.State()
	if err != nil {
		return err
	}
	services, head, err := k.Scratch(ctx, dir, state)
	if err != nil {
		return err
	}
	if head != snapshot.Manifest.Head {
		return core.Errorf(core.CodeCorrupt, "the restored state has the tree head %s at %d, but the manifest has %s at %d",
			head.Root, head.Size, snapshot.Manifest.Head.Root, snapshot.Manifest.Head.Size)
	}
	report.Services, report.Restored = services, true
	return nil
}

// Drill restores the newest snapshot at address into a scratch directory, and returns a report.
func (k *Repository) Drill(
	ctx context.Context, address, cluster string, trust audit.Trust,
) (core.SnapshotFile, core.SnapshotReport, error) {
	place, err := bucket.Open(ctx, address, k.Patience)
	if err != nil {
		return core.SnapshotFile{}, core.SnapshotReport{}, err
	}
	defer func() { _ = place.Close() }()
	files, err := listFiles(ctx, place, cluster)
	if err != nil {
		return core.SnapshotFile{}, core.SnapshotReport{}, err
	}
	if len(files) == 0 {
		return core.SnapshotFile{}, core.SnapshotReport{}, core.Errorf(core.CodeNotFound,
			"no snapshot of cluster %q in %s", cluster, place).
			WithHint("make one: instar snapshot save -to %s", place)
	}
	file, err := place.Get(ctx, files[0].Name)
	if err != nil {
		return files[0], core.SnapshotReport{}, err
	}
	defer func() { _ = file.Close() }()
	report, err := k.Verify(ctx, file, trust, true)
	return files[0], report, err
}
