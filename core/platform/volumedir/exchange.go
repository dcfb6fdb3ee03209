package volumedir

import (
	"errors"
	"fmt"

	"github.com/instarhq/instar/core"
)

// exchangeStaged puts the staged data in the place of all volumes of a restore. If that fails for one, the others get
// their data back, so that the service never starts with volumes from different times.
func (d Dir) exchangeStaged(r *core.VolumeRestore, numbers map[string]int) error {
	for i, name := range r.Volumes {
		// Copies may follow a restore only if it has found the data that it replaces, and so has saved that.
		d.passIdentity(d.Volume(r.Service, name, numbers[name]), d.stagingPath(r, name))
		err := replaceDirectory(d.stagingPath(r, name), d.Volume(r.Service, name, numbers[name]))
		if err == nil {
			continue
		}
		err = fmt.Errorf("volume %s: %w", name, err)
		for _, done := range r.Volumes[:i] {
			if undo := replaceDirectory(d.Volume(r.Service, done, numbers[done]), d.stagingPath(r, done)); undo != nil {
				err = errors.Join(err, fmt.Errorf("volume %s keeps the data of the snapshot: %w", done, undo))
			}
		}
		return err
	}
	return nil
}
