package backups

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/jobs"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// fetch writes a part beside the volumes, while their service runs, or in place of them. The part keeps the volumes
// that must be restored.
func (w *Worker) fetch(ctx context.Context, r *restic.Repository, t *core.BackupTransfer, part *core.BackupPart) error {
	part.Volumes = slices.DeleteFunc(slices.Clone(t.Volumes), func(name string) bool {
		return t.IfMissing && w.hasData(t.Service, name)
	})
	if len(part.Volumes) == 0 {
		part.Snapshot = ""
		return nil
	}
	if t.InPlace {
		if err := w.discard(ctx, t); err != nil {
			return err
		}
	}

	isSparse := hasHoles(&t.BackupPart)
	needs, leavesHoles := fetchedSize(ctx, &t.BackupPart)
	err := w.Volumes.Fetch(t.Name(), needs, func(dir string) error {
		if err := w.restore(ctx, r, t, dir, needs, leavesHoles); err != nil || !isSparse || leavesHoles {
			return err
		}
		return volumedir.DigHoles(ctx, dir)
	})
	if fillsHoles := isSparse && !leavesHoles; fillsHoles && core.CodeOf(err) == core.CodeUnavailable {
		return fmt.Errorf("%w; %s", err, sparseRemedy)
	}
	return err
}

// fetchedSize returns the bytes that a part needs on this node. Files that had no holes keep their zeros, because a
// database reserves space with them.
func fetchedSize(ctx context.Context, p *core.BackupPart) (bytes int64, leavesHoles bool) {
	if hasHoles(p) && new(restic.Repository).CanRestoreSparse(ctx) {
		return p.OnDisk, true
	}
	return p.Bytes, false
}

func (w *Worker) hasData(service, name string) bool {
	vol, _ := state.Volumes.Get(w.State.View(), core.VolumeID(service, name))
	_, err := os.Lstat(w.Volumes.Volume(service, name, vol.Number))
	return vol.Node == w.Node && !errors.Is(err, fs.ErrNotExist)
}

// removeFetched deletes the fetched data that no transfer and no restore needs.
func (w *Worker) removeFetched(ctx context.Context, view func() *state.View) {
	all := w.Volumes.AllFetched()
	if len(all) == 0 || jobs.Persist(ctx, w.CatchUp) != nil {
		return
	}
	v, needed := view(), map[string]bool{}
	for _, t := range state.BackupTransfers.By(v, state.ByNode, w.Node) {
		needed[t.Name()] = true
	}
	for _, restore := range state.VolumeRestores.By(v, state.ByNode, w.Node) {
		needed[restore.Fetched] = needed[restore.Fetched] || !restore.State.Over()
	}
	for _, name := range slices.DeleteFunc(all, func(name string) bool { return needed[name] }) {
		if err := w.Volumes.EndTransfer(name); err != nil {
			w.Logger.Warn("cannot delete data that was fetched from a backup", "transfer", name, "error", err)
		}
	}
}
