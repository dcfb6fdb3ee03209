package driverhost

import (
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
)

// Trust puts the current digests of binaries into the lock file. The host remembers them, so a start reads each binary
// only once.
func (h *Host) Trust(binaries []string) error {
	found := make([]image, len(binaries))
	var group errgroup.Group
	group.SetLimit(discoverers)
	for i, binary := range binaries {
		group.Go(func() (err error) {
			found[i], err = h.images.read(binary)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return h.lock.Edit(func(c *lockfile.Content) error {
		for _, img := range found {
			c.Drivers[filepath.Base(img.path)] = string(img.digest)
		}
		return nil
	})
}
