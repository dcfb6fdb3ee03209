package drill

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/sandbox"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/setting"
)

const (
	defaultTimeout = 2 * time.Hour
	// minMemory is what instard, its drivers and restic need.
	minMemory = 256 << 20
	// A drill leaves a tenth of its disk free, but at most maxReserve. It checks that at the interval roomEvery.
	maxReserve = 2 << 30
	roomEvery  = 100 * time.Millisecond
	// A restore has the state and each image several times on the disk: as fetched, as kept, and unpacked.
	stateCopies = 4
	imageCopies = 3
)

// Config says where the drills of a machine run, and what they may use. Dir and Drivers are required.
type Config struct {
	Dir     string        // sandboxes are below it
	Hide    []string      // directories with live data
	Memory  int64         // bytes; default: half of what is available at the start
	CPU     int64         // thousandths of a core; default: nine tenths of the machine
	Timeout time.Duration // default: 2 hours
	Drivers func() Drivers
}

func (c Config) limits() (sandbox.Limits, error) {
	limits := sandbox.Limits{Memory: c.Memory, CPU: cmp.Or(c.CPU, int64(runtime.NumCPU())*900)}
	if limits.Memory == 0 {
		available, err := availableMemory()
		if err != nil {
			return limits, fmt.Errorf("find the available memory: %w", err)
		}
		limits.Memory = available / 2
	}

	if limits.Memory < minMemory {
		return limits, fmt.Errorf("a drill needs at least %d MiB of memory, and may use only %d MiB here",
			minMemory>>20, limits.Memory>>20)
	}
	return limits, nil
}

func availableMemory() (int64, error) {
	text, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return 0, err
	}
	var kib int64
	_, value, _ := strings.Cut(string(text), "MemAvailable:")
	_, err = fmt.Sscan(value, &kib)
	return kib << 10, err
}

// stateBytes returns the size of the snapshot file in a backup.
func stateBytes(b *core.Backup) int64 {
	size := b.Bytes
	for _, part := range b.Parts {
		size -= part.Bytes
	}
	for _, image := range b.Images {
		size -= image.Bytes
	}
	return max(size, 0)
}

// CheckRoom returns an error unless the disk of a directory takes more bytes, and keeps its reserve.
func CheckRoom(dir string, more int64) error {
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}

	free, reserve := int64(disk.Bavail)*disk.Bsize, min(int64(disk.Blocks)*disk.Bsize/10, maxReserve)
	if free < more+reserve {
		return core.Errorf(core.CodeUnavailable,
			"no room on the disk of %s: %d MiB are free, and the drill needs %d MiB, of which %d MiB must stay free",
			dir, free>>20, (more+reserve)>>20, reserve>>20).
			WithHint("name fewer services, or give drills a directory on another disk; %s",
				setting.InBlock("drills", "dir", "/PATH/OF/DIRECTORY"))
	}
	return volumedir.CheckInodes(dir)
}

// whileRoomLasts returns a context that ends when a disk has only its reserve left. A migration can double the data.
func whileRoomLasts(ctx context.Context, dir string) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for retry.Pause(ctx, roomEvery) == nil {
			if err := CheckRoom(dir, 0); err != nil {
				cancel(err)
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}
