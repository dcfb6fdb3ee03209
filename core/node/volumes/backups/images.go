package backups

import (
	"context"
	"io"
	"slices"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/state"
)

// ReadImage calls use with the export of an image from the newest backup that has it. use must verify the content.
// found is false if the cluster has no such backup.
func (w *Worker) ReadImage(ctx context.Context, image core.Digest, use func(io.Reader) error) (found bool, err error) {
	if _, err := state.BackupRepository(w.State.View()); err != nil {
		return false, nil //nolint:nilerr // the cluster makes no backups
	}
	repository, _, err := w.Open(ctx)
	if err != nil {
		return false, err
	}
	parts, err := repository.Snapshots(ctx, backupindex.ImageTag(image))
	slices.SortFunc(parts, func(a, b restic.Snapshot) int { return b.Time.Compare(a.Time) })
	const attempts = 3 // a crash of the leader can leave a part that is cut off
	for _, part := range parts[:min(len(parts), attempts)] {
		err = readFile(ctx, repository, part.ID, use)
		if err == nil {
			return true, nil
		}
	}
	return false, err
}

func readFile(ctx context.Context, repository *restic.Repository, snapshot string, use func(io.Reader) error) error {
	r, w := io.Pipe()
	var group sync.WaitGroup
	defer group.Wait()
	defer func() { _ = r.Close() }() // ends restic
	group.Go(func() { w.CloseWithError(repository.Dump(ctx, snapshot, "/"+backupindex.ImageFile, w)) })
	return use(r)
}
