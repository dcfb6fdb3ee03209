package image

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// A disk whose content does not have its digest stays in its place, because guests use it, and it may be the only copy.
// It only gets a mark. So the store accepts that image again, from its source, another node or a backup.

// damagedFile is the mark, in the directory of the image.
const damagedFile = "damaged"

func (s Store) markOf(pinned string) string { return filepath.Join(s.path(pinned), damagedFile) }

func (s Store) isDamaged(pinned string) bool {
	_, err := os.Stat(s.markOf(pinned))
	return err == nil
}

// noteDamage marks an image, and returns the error of its export. NotFound makes the node look for another copy.
func (s Store) noteDamage(pinned string) error {
	return errors.Join(
		sdk.NotFound("%s is damaged; the node replaces it when its source, another node or a backup has the image",
			s.path(pinned)),
		os.WriteFile(s.markOf(pinned), nil, 0o644))
}

func (s Store) forgetDamage(pinned string) error {
	if err := os.Remove(s.markOf(pinned)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// repair replaces the parts of a damaged image with those of a draft that has its digest. A running guest keeps the
// file that it has opened. The mark goes last, so a crash leaves an image that is repaired again.
func (s Store) repair(d *draft) error {
	for part := range d.sums {
		if err := durable.Rename(filepath.Join(d.dir, part), filepath.Join(s.path(d.digest()), part)); err != nil {
			return err
		}
	}
	return s.forgetDamage(d.digest())
}
