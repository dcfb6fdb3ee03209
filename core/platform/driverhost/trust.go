package driverhost

import (
	"errors"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
)

// Trust puts the current digests of binaries into the lock file. The host remembers them, so a start reads each binary
// only once.
func (h *Host) Trust(binaries []string) error {
	found := make([]image, len(binaries))
	unreadable := make([]error, len(binaries))
	var group errgroup.Group
	group.SetLimit(discoverers)
	for i, binary := range binaries {
		group.Go(func() error {
			found[i], unreadable[i] = h.images.read(binary)
			return nil
		})
	}
	_ = group.Wait() // one unreadable file must not keep the others from running

	return errors.Join(errors.Join(unreadable...), h.lock.Edit(func(c *lockfile.Content) error {
		for i, img := range found {
			if unreadable[i] == nil {
				c.Drivers[filepath.Base(img.path)] = string(img.digest)
			}
		}
		return nil
	}))
}
