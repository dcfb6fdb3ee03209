package volumedir_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/e2e/lib/need"
)

func agree() error { return nil }

func TestAdoptedVolumeIsWholeOrMissing(t *testing.T) {
	original := volumedirtest.NewTree(t, filepath.Join(volumedirtest.TempDir(t), "original")).Dir
	dir := volumedir.Dir(filepath.Join(volumedirtest.TempDir(t), "volumes"))
	vol, path := &core.Volume{Service: "db", Name: "data", Number: 1}, dir.Volume("db", "data", 1)
	before, err := volumedir.Measure(t.Context(), original)
	must(t, err)

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for name, err := range map[string]error{
		"cancelled": dir.Adopt(ended, vol, original, nil, agree),
		"a writer":  dir.Adopt(t.Context(), vol, original, nil, func() error { return errors.New("a writer has started") }),
	} {
		if left, _ := os.ReadDir(filepath.Dir(path)); err == nil || len(left) > 0 || dir.WasCreated(vol) {
			t.Errorf("%s: %v, and %v is left", name, err, left)
		}
	}

	must(t, os.MkdirAll(filepath.Join(filepath.Dir(path), ".restore-adopted", "left by a crash"), 0o700))
	var copied atomic.Int64
	must(t, dir.Adopt(t.Context(), vol, original, &copied, agree))
	volumedirtest.RequireEqual(t, original, path)

	after, err := volumedir.Measure(t.Context(), original)
	if err != nil || !after.Changed.Equal(before.Changed) || copied.Load() == 0 {
		t.Errorf("the original was %v, and is %v; %d bytes are counted: %v", before, after, copied.Load(), err)
	}
}

func TestAdoptionOnAFullDiskLeavesNothing(t *testing.T) {
	need.Root(t)
	original, disk := t.TempDir(), t.TempDir()
	must(t, syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=1m"))
	t.Cleanup(func() { must(t, syscall.Unmount(disk, 0)) })
	must(t, os.WriteFile(filepath.Join(original, "large"), make([]byte, 2<<20), 0o600))

	vol := &core.Volume{Service: "db", Name: "data", Number: 1}
	err := volumedir.Dir(disk).Adopt(t.Context(), vol, original, nil, agree)
	if left, _ := os.ReadDir(filepath.Join(disk, "db", "data")); err == nil || len(left) > 0 {
		t.Errorf("%v, and %v is left", err, left)
	}
}
