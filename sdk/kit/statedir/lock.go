// Package statedir manages the state directory of a driver. dir is always ConfigureRequest.StateDir. The functions are
// independent of each other. They use these names in the directory: lock, format, generations.json and tombstones.
//
// Errors of a full disk are sdk.Unavailable.
package statedir

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// lockWithin is how long Lock waits for another process to end.
	lockWithin = 3 * time.Second
	lockPoll   = 20 * time.Millisecond
)

// Lock locks the state directory until unlock is called or the process ends. If another process of the driver has the
// lock, Lock waits a few seconds for its end, and then returns sdk.Unavailable. A driver calls it once, in its first
// Configure.
//
// Only compute and metrics drivers can use it. The new version of a traffic driver is configured while the old one
// still serves.
func Lock(ctx context.Context, dir string) (unlock func() error, err error) {
	path := filepath.Join(dir, "lock")
	// Do not use an os.File here: the garbage collector would close it and so unlock the directory.
	file, err := syscall.Open(path, syscall.O_RDWR|syscall.O_CREAT|syscall.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, durable.Explain(fmt.Errorf("open %s: %w", path, err), dir)
	}
	if err := await(ctx, file, dir); err != nil {
		return nil, errors.Join(err, syscall.Close(file))
	}
	return sync.OnceValue(func() error { return syscall.Close(file) }), nil
}

func await(ctx context.Context, file int, dir string) error {
	for deadline := time.Now().Add(lockWithin); ; {
		err := syscall.Flock(file, syscall.LOCK_EX|syscall.LOCK_NB)
		switch {
		case err == nil:
			return nil
		case !errors.Is(err, syscall.EWOULDBLOCK) && !errors.Is(err, syscall.EINTR):
			return fmt.Errorf("lock %s: %w", dir, err)
		case time.Now().After(deadline):
			return sdk.Unavailable(time.Second,
				"another process of this driver uses %s; end it, or wait until it has ended", dir)
		}
		if err := retry.Pause(ctx, lockPoll); err != nil {
			return err
		}
	}
}
