package backups

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// send saves a part in the repository, and completes its description.
func (w *Worker) send(ctx context.Context, r *restic.Repository, t *core.BackupTransfer, part *core.BackupPart) error {
	var done, total atomic.Int64
	var unsavedDrivers []string
	confirm := func() error { return nil }
	source := restic.Source{
		Host: w.Node, Tags: backupindex.PartTags(w.ClusterID(), t.Job, part),
		Progress: func(d, t int64) {
			done.Store(d)
			total.Store(t)
		},
	}
	switch {
	case part.IsManaged():
		source.Dir, source.Paths = w.Volumes.InSnapshot(t.Service, t.Local, ""), t.Volumes
	case part.Source != "":
		use, err := w.findSource(part)
		if err == nil {
			confirm, err = w.watchDisks(use)
		}
		if err != nil {
			return err
		}
		part.Directory, part.Taken = filepath.Base(use.Resolved), time.Now().UTC().Round(0)
		source.Dir, source.Paths, source.Live = filepath.Dir(use.Resolved), []string{part.Directory}, true
	case len(w.ConfigFiles) == 0:
		return nil
	default:
		source.Dir, part.Taken = filepath.Join(w.TempDir, "configuration"), time.Now().UTC().Round(0)
		defer func() { _ = os.RemoveAll(source.Dir) }() // the next start deletes it, too
		if err := w.writeConfig(&source); err != nil {
			return err
		}

		var err error
		unsavedDrivers, err = w.writeDrivers(&source)
		if err != nil {
			return err
		}
	}
	defer w.reportProgress(ctx, t, func() (int64, int64) { return done.Load(), total.Load() })()
	saved, err := save(ctx, r, &source, part)
	if err != nil {
		return err
	}
	if err := confirm(); err != nil {
		return err
	}

	part.Snapshot, part.Files, part.Bytes, part.Added = saved.ID, saved.Files, saved.Bytes, saved.Added
	part.Warnings = append(w.findWarnings(ctx, r, &source, part), unsavedDrivers...)
	w.findUnsaved(ctx, t.Job, source.Dir, part)
	return nil
}

// save runs restic. The volume snapshot of a managed part holds room until its backup ends, so that ends before the
// disk is full (I17).
func save(ctx context.Context, r *restic.Repository, source *restic.Source, part *core.BackupPart,
) (saved restic.Summary, err error) {
	if !part.IsManaged() {
		return r.Backup(ctx, *source)
	}

	err = volumedir.WhileRoomLasts(ctx, source.Dir, func(ctx context.Context) (err error) {
		saved, err = r.Backup(ctx, *source)
		return err
	})
	return saved, err
}

// writeConfig writes the configuration that the node runs with. The files in /etc may be half edited.
func (w *Worker) writeConfig(to *restic.Source) error {
	if err := os.MkdirAll(to.Dir, 0o700); err != nil {
		return err
	}
	for name, content := range w.ConfigFiles {
		to.Paths = append(to.Paths, name)
		if err := os.WriteFile(filepath.Join(to.Dir, name), content, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// watchDisks returns an error if a disk that the last backup has read inside a source is missing. Call confirm when the
// source is saved: it fails if a disk was unmounted meanwhile, and otherwise records them for the next backup.
func (w *Worker) watchDisks(use *volumedir.Use) (confirm func() error, err error) {
	if err := w.Volumes.CheckDisks(use); err != nil {
		return nil, err
	}

	disks, err := volumedir.DisksIn(use.Resolved)
	return func() error {
		if err := volumedir.CheckMounted(disks); err != nil {
			return err
		}
		return w.Volumes.WriteDisks(use, disks)
	}, err
}

// findSource returns the use of a source by an instance. So the node has allowed its directory.
func (w *Worker) findSource(part *core.BackupPart) (*volumedir.Use, error) {
	vol, _ := state.Volumes.Get(w.State.View(), core.VolumeID(part.Service, part.Volumes[0]))
	for _, use := range w.Volumes.Uses() {
		if use.Service != part.Service || use.Volume != part.Volumes[0] || use.Source != part.Source ||
			use.Number != 0 && use.Number != vol.Number {
			continue
		}
		if dir, err := volumedir.Existing(use.Resolved); err != nil || dir != use.Resolved {
			return nil, fmt.Errorf("%s is missing, or has become a link", use.Resolved)
		}
		found, err := volumedir.FileSystemOf(use.Resolved)
		if err == nil && use.FileSystem != nil && !use.FileSystem.IsSame(found) {
			err = fmt.Errorf("%s is on another file system than before: mount its disk", part.Source)
		}
		return &use, err
	}
	return nil, fmt.Errorf("no instance has used %s here", part.Source)
}
