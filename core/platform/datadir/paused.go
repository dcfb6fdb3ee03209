package datadir

import (
	"errors"
	"io/fs"
	"os"

	"github.com/instarhq/instar/sdk/kit/durable"
)

// pausedFile exists while a shared target is paused since a restore. A teardown does not read the store.
const pausedFile = "targets-paused"

// NotePaused records whether a shared target of the node is paused.
func (d *Dir) NotePaused(paused bool) error {
	switch {
	case paused == d.HasPaused():
		return nil
	case paused:
		return durable.WriteFile(d.File(pausedFile), nil, 0o600)
	}
	return os.Remove(d.File(pausedFile))
}

// HasPaused reports whether a shared target of the node may be paused.
func (d *Dir) HasPaused() bool {
	_, err := os.Stat(d.File(pausedFile))
	return !errors.Is(err, fs.ErrNotExist)
}
