package scanner

import (
	"context"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
)

const (
	// reserve is the space that a scan leaves free on the data directory's disk for the store.
	reserve = 1 << 30
	// On a small disk, this share of it stays free instead.
	share = 20
	// lookEvery is the interval at which the free space is checked.
	lookEvery = 250 * time.Millisecond
)

// WithRoom returns a context that ends when the disk of dir has only the space left that the daemon needs. Call the
// returned function after the last write.
func WithRoom(ctx context.Context, dir string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	if err := CheckRoom(dir); err != nil {
		cancel(err)
		return ctx, func() {}
	}
	go func() {
		tick := time.NewTicker(lookEvery)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				if err := CheckRoom(dir); err != nil {
					cancel(err)
				}
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// CheckRoom returns an error if the disk of a directory is nearly full.
func CheckRoom(dir string) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return nil //nolint:nilerr // the writer gets the error
	}
	size, free := uint64(fs.Bsize)*fs.Blocks, uint64(fs.Bsize)*fs.Bavail //nolint:gosec // a size
	if least := min(reserve, size/share); free < least {
		return core.Errorf(core.CodeUnavailable, "the disk of %s has only %d MiB left, and the daemon needs them",
			dir, free>>20).
			WithHint("free some space: artifacts are unpacked there for scans")
	}
	return nil
}
