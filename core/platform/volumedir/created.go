package volumedir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// A node has a marker file for each volume whose directory it has created. So it can tell a new volume from one whose
// data is missing. The markers are outside of Dir, which may be a disk that is not mounted.

func (d Dir) marker(service, name string, number int) string {
	return (d + ".created").Volume(service, name, number)
}

// MarkCreated records that the directory of a volume exists.
func (d Dir) MarkCreated(v *core.Volume) error {
	if d.WasCreated(v) {
		return nil
	}
	path := d.marker(v.Service, v.Name, v.Number)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return durable.WriteFile(path, nil, 0o600)
}

// WasCreated reports whether MarkCreated was called for a volume.
func (d Dir) WasCreated(v *core.Volume) bool {
	return isPresent(d.marker(v.Service, v.Name, v.Number))
}

// UpdateMarkers deletes the marker of a removed volume. It marks a directory that a restore or an earlier version has
// created.
func (d Dir) UpdateMarkers(v *core.Volume) error {
	if err := os.Remove(d.marker(v.Service, v.Name, v.Removed)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if v.Exists() && isPresent(d.Volume(v.Service, v.Name, v.Number)) {
		return d.MarkCreated(v)
	}
	return nil
}

// BeginsEmpty reports whether a volume has no files when its node creates it.
func BeginsEmpty(v *core.Volume) bool { return !v.Restored && v.Former == nil && !v.BeginsAdopted() }

// FirstMode returns the mode of the directory of such a volume.
func FirstMode(isShared bool) os.FileMode {
	if isShared {
		return 0o777 | os.ModeSticky // the instances run as different users
	}
	return 0o700
}
