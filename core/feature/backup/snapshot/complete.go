package snapshot

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/platform/bucket"
	"github.com/instarhq/instar/core/platform/snapshotfile"
)

// findLastComplete returns the newest snapshot with the data of all volumes, if a newer one lacks some; otherwise an empty
// string. files are sorted, the newest first.
func findLastComplete(ctx context.Context, place *bucket.Bucket, files []core.SnapshotFile) (string, error) {
	for i, f := range files {
		file, err := place.Get(ctx, f.Name)
		if err != nil {
			return "", err
		}
		var manifest core.Manifest // of a damaged file: it has no data, and lacks none
		if r, err := snapshotfile.Open(file, audit.Trust{}); err == nil {
			manifest = r.Manifest
			r.Close()
		}
		_ = file.Close() // only read
		switch {
		case len(manifest.MissingVolumes()) > 0:
		case i == 0:
			return "", nil
		case manifest.HasVolumes():
			return f.Name, nil
		}
	}
	return "", nil
}

// spareLastComplete removes the result of findLastComplete from the expired files.
func spareLastComplete(ctx context.Context, place *bucket.Bucket, files, expired []core.SnapshotFile) ([]core.SnapshotFile, error) {
	if len(expired) == 0 {
		return expired, nil
	}
	name, err := findLastComplete(ctx, place, files)
	return slices.DeleteFunc(expired, func(f core.SnapshotFile) bool { return f.Name == name }), err
}
