package repository

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/backup/snapshot"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/state"
)

// isImage reports whether an artifact gets a part of its own. Older members look for a disk only in the state file.
func (n notingExporter) isImage(a core.SnapshotArtifact) bool {
	if state.ComputeCan(n.view, a.Driver, core.CapGuests) {
		return state.CheckLevel(n.view, "a streamed disk", core.LevelLasting) == nil
	}
	return a.Driver == core.ImageDriver
}

// Needed leaves the images out of the state file, because the leader's disk would need room for all of them at once.
func (n notingExporter) Needed(parts core.SnapshotParts) []core.SnapshotArtifact {
	return slices.DeleteFunc(n.Artifacts.Needed(parts), n.isImage)
}

// saveImages streams each image into a part of its own, and returns the bytes that were new to the repository.
func (r *runner) saveImages(ctx context.Context, repository *restic.Repository, n notingExporter) (added int64) {
	b := n.backup
	for _, a := range n.Artifacts.Needed(core.SnapshotParts{Artifacts: true}) {
		if !n.isImage(a) {
			continue
		}

		var saved restic.Summary
		err := n.Save(ctx, a, func(export snapshot.Export) (err error) {
			saved, err = repository.Backup(ctx, restic.Source{
				Paths: []string{backupindex.ImageFile}, Host: b.Cluster, Stream: export,
				Tags: backupindex.ImageTags(&b.BackupSummary, a.Digest),
			})
			return err
		})
		if err != nil {
			continue // the backup has its gap
		}
		b.Images = append(b.Images, core.BackupImage{Digest: a.Digest, Snapshot: saved.ID, Bytes: saved.Bytes})
		b.Bytes, added = b.Bytes+saved.Bytes, added+saved.Added
	}
	return added
}
