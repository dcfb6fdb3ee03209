package backups

import (
	"context"
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/jobs"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// Sources writes to the directories of the node that services may use; volumes.Config implements it.
type Sources interface {
	CheckDeclared(service string, declared []core.VolumeSpec) error
	CheckSource(view *state.View, t *core.BackupTransfer) (dir string, err error)
	FetchSource(view *state.View, t *core.BackupTransfer, fill func(dir string) error) (kept string, err error)
	ReplaceSource(ctx context.Context, view *state.View, t *core.BackupTransfer) (aside string, err error)
}

// fetchSource fetches the data of a source to its file system, while its service runs.
func (w *Worker) fetchSource(ctx context.Context, t *core.BackupTransfer, status *core.BackupStatus) error {
	repository, err := w.awaitRepository(ctx)
	if err != nil {
		return err
	}

	status.Note, err = w.Sources.FetchSource(w.State.View(), t, func(dir string) error {
		return w.restore(ctx, repository, t, dir, t.Bytes, false)
	})
	if status.Note != "" {
		status.Result.Snapshot = ""
	}
	return err
}

// replaceSource puts the fetched data into a source, which no instance uses.
func (w *Worker) replaceSource(ctx context.Context, t *core.BackupTransfer, status *core.BackupStatus) error {
	aside, err := w.Sources.ReplaceSource(ctx, w.State.View(), t)
	if aside != "" {
		status.Note = fmt.Sprintf("the former files of %s are in %s on node %s, until you delete them",
			t.Source, aside, w.Node)
	}
	return err
}

// undoSource gives a source its former files back. It never gives up, because its service must not start before.
func (w *Worker) undoSource(ctx context.Context, t *core.BackupTransfer, status *core.BackupStatus) error {
	reported := ""
	return jobs.Persist(ctx, func(ctx context.Context) error {
		changed, err := w.Volumes.UndoSource(t.Name())
		if changed != "" {
			status.Note = fmt.Sprintf("a program has changed the restored files of %s; they are in %s on node %s, until "+
				"you delete them", t.Source, changed, w.Node)
		}

		isNews := err != nil && err.Error() != reported
		if isNews && w.report(ctx, t, core.BackupStatus{Note: err.Error()}) == nil {
			reported = err.Error()
		}
		return err
	})
}

// restore writes the part of a transfer into a directory. needs is its size there.
func (w *Worker) restore(
	ctx context.Context, r *restic.Repository, t *core.BackupTransfer, dir string, needs int64, leavesHoles bool,
) error {
	if err := volumedir.CheckRoom(dir, volumedir.Usage{Inodes: t.Files}); err != nil {
		return err
	}

	defer w.reportProgress(ctx, t, func() (int64, int64) {
		written, _ := volumedir.Size(dir) // restic 0.14 reports none
		return written, needs
	})()
	return volumedir.WhileRoomLasts(ctx, dir, func(ctx context.Context) error {
		return r.Restore(ctx, t.Snapshot, dir, leavesHoles)
	})
}
