package volumedir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/btrfs"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// mountsIn returns the mount points inside a directory, relative to it.
func mountsIn(dir string) (names []string, err error) {
	dir, err = filepath.EvalSymlinks(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	dir, err = filepath.Abs(dir)
	if err != nil {
		return nil, err
	}

	mounts, err := mountinfo.GetMounts(nil)
	if err != nil {
		return nil, err
	}
	for _, m := range mounts {
		if name, isInside := strings.CutPrefix(m.Mountpoint, dir+"/"); isInside {
			names = append(names, name)
		}
	}
	return names, nil
}

// CheckNoMounts returns an error if a file system is mounted inside a directory. Such a volume can be copied, but not
// moved or replaced: the mount would stay with the old data.
func CheckNoMounts(dir string) error {
	names, err := mountsIn(dir)
	if err != nil || len(names) == 0 {
		return err
	}
	return core.Errorf(core.CodeUnsupported, "a file system is mounted inside the volume, at %s: "+
		"unmount it, and copy its files there or declare it as a volume with a source", filepath.Join(dir, names[0]))
}

// IsOneSubvolume reports whether a snapshot of btrfs would have all files of a directory. It lacks those of mounts and
// of other subvolumes.
func IsOneSubvolume(dir string) bool {
	return btrfs.IsSubvolume(dir) && !btrfs.MayHaveSubvolumes(dir) && CheckNoMounts(dir) == nil
}

// checkNotNested returns an error if a directory has a mount or a subvolume, which a copy would turn into a directory.
func checkNotNested(dir string) error {
	if err := CheckNoMounts(dir); err != nil {
		return err
	}
	return Walk(dir, func(f Found) error {
		if f.Info.IsDir() && btrfs.IsSubvolume(f.Path) {
			return fmt.Errorf("%s is a subvolume", filepath.Join(dir, f.Name))
		}
		return nil
	})
}

// removeData deletes a tree that may have been a volume. It also deletes read-only subvolumes. It never enters a
// mount, whose files are not instar's (I15), and returns an error that names it.
func removeData(ctx context.Context, path string) error {
	info, err := os.Lstat(path)
	if err != nil || !info.IsDir() {
		return durable.RemoveTree(path)
	}
	if IsOneSubvolume(path) && btrfs.Delete(ctx, path) == nil {
		return nil
	}

	mounts, err := mountsIn(path)
	if err != nil {
		return err
	}
	if len(mounts) == 0 {
		if err := durable.RemoveTree(path); !errors.Is(err, unix.EROFS) || !btrfs.IsUsable(path) {
			return err
		}
	}

	entries, err := os.ReadDir(path)
	for _, e := range entries {
		below := filepath.Join(path, e.Name())
		if slices.Contains(mounts, e.Name()) {
			err = fmt.Errorf("a file system is mounted at %s: unmount it", below)
		} else {
			err = cmp.Or(err, removeData(ctx, below))
		}
	}
	if err != nil {
		return err
	}
	return os.Remove(path)
}
