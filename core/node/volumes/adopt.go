package volumes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// Adopter is the instance for which an original is copied.
type Adopter interface {
	// FindOriginal returns an error while a container or an instance can write to the original.
	FindOriginal(ctx context.Context, vol *core.Volume) (volumedir.Outside, error)
	ReportAdoption(core.AdoptionProgress)
}

// awaitsOriginal reports whether the directory of a volume must still be copied from its original. One that has existed
// is not copied again: it is lost.
func (n *Node) awaitsOriginal(vol *core.Volume) bool {
	if !vol.IsAdopting() || vol.Node != n.Name {
		return false
	}

	root := volumedir.Dir(n.Dir)
	_, err := os.Lstat(root.Volume(vol.Service, vol.Name, vol.Number))
	return errors.Is(err, fs.ErrNotExist) && !root.WasCreated(vol)
}

// CopyOriginal gives the volume with an id its first data, if it adopts some. Call it after the previous instance has
// ended.
func (n *Node) CopyOriginal(ctx context.Context, id string, by Adopter) error {
	vol, _ := state.Volumes.Get(n.View(), id)
	if !n.awaitsOriginal(&vol) {
		return nil
	}

	found, err := by.FindOriginal(ctx, &vol)
	if err != nil {
		return err
	}
	if err := n.checkOriginal(n.View(), vol.Service, vol.Name, &found); err != nil {
		return err
	}

	var copied atomic.Int64
	defer reportCopy(ctx, &found, &copied, by)()
	unlock, err := n.adopting.Lock(ctx, id)
	if err != nil {
		return err
	}
	defer unlock()
	if !n.awaitsOriginal(&vol) { // another instance with this shared volume has copied it
		return nil
	}

	err = volumedir.Dir(n.Dir).Adopt(ctx, &vol, found.Dir, &copied, func() error {
		_, err := by.FindOriginal(ctx, &vol)
		return err
	})
	switch {
	case errors.Is(err, volumedir.ErrNoRoom), errors.Is(err, syscall.ENOSPC), errors.Is(err, fs.ErrPermission),
		errors.Is(err, volumedir.ErrOriginalChanged):
		return sdk.InvalidConfig("", "copy %s: %w", found.Source, err) // the next instance would fail, too
	case err != nil:
		return fmt.Errorf("copy %s: %w", found.Source, err)
	}
	n.Logger.Info("adopted the data of a volume", "volume", id, "original", found.Source, "bytes", copied.Load())
	return nil
}

// reportCopy reports the progress of a copy until stop is called. The log keeps each report, so they become rarer.
func reportCopy(ctx context.Context, found *volumedir.Outside, copied *atomic.Int64, to Adopter) (stop func()) {
	progress, began := core.AdoptionProgress{Source: found.Source}, time.Now()
	to.ReportAdoption(progress)

	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	group.Go(func() {
		for retry.Pause(ctx, max(time.Second, time.Since(began)/20)) == nil {
			if progress.Total == 0 {
				extent, _ := volumedir.Measure(ctx, found.Dir) // the copy reports errors
				progress.Total = extent.Bytes
			}
			progress.Done = copied.Load()
			to.ReportAdoption(progress)
		}
	})

	return func() {
		cancel()
		group.Wait()
		progress.Done, progress.Ended = copied.Load(), time.Now().UTC().Round(0)
		to.ReportAdoption(progress)
	}
}
