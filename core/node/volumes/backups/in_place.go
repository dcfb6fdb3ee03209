package backups

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// checkInPlace reads all data of a part, while the service runs. The current data is not deleted for a backup that is
// damaged, or that would not fit.
func (w *Worker) checkInPlace(
	ctx context.Context, r *restic.Repository, t *core.BackupTransfer, _ *core.BackupPart,
) error {
	if err := w.checkRoomInPlace(ctx, t); err != nil {
		return err
	}

	var read counter
	defer w.reportProgress(ctx, t, func() (int64, int64) { return read.Load(), t.Bytes })()
	for _, name := range t.Volumes {
		if err := r.Dump(ctx, t.Snapshot, "/"+name, &read); err != nil {
			return fmt.Errorf("volume %s cannot be read from the backup, so its current data stays: %w", name, err)
		}
	}
	return nil
}

func (w *Worker) checkRoomInPlace(ctx context.Context, t *core.BackupTransfer) error {
	full, err := w.findFullDisks(ctx, nil, []volumedir.Replacement{w.replacementOf(ctx, w.State.View(), t)})
	return errors.Join(append(full, err)...)
}

// discard deletes the current data of a transfer's volumes, because an operator has asked for that (I15). Their restore
// has stopped all users, and lets none start.
func (w *Worker) discard(ctx context.Context, t *core.BackupTransfer) error {
	if err := w.Volumes.RemoveFetched(t.Name()); err != nil { // of an attempt before a crash
		return err
	}
	if err := w.checkRoomInPlace(ctx, t); err != nil {
		return err
	}

	// The leader may have given the transfer up while the data was measured.
	if err := w.CatchUp(ctx); err != nil {
		return err
	}
	view := w.State.View()
	restore, _ := state.VolumeRestores.Get(view, t.Service)
	isStopped := restore.InPlace == t.ID() && restore.State == core.VolumeRestoring
	if !isStopped || !isRequested(view, t) {
		return errors.New("the restore has ended")
	}
	return w.Volumes.Discard(w.localVolumes(view, t))
}

// counter counts the bytes that it discards.
type counter struct{ atomic.Int64 }

func (c *counter) Write(data []byte) (int, error) {
	c.Add(int64(len(data)))
	return len(data), nil
}
