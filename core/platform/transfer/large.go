package transfer

import (
	"context"
	"maps"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/volumedir"
)

// inodeIfLarge returns the inode of a file that should go in blocks, or 0.
func inodeIfLarge(root *os.Root, path string) uint64 {
	info, err := root.Lstat(path)
	if err != nil {
		return 0
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || stat.Size < largeFile || stat.Nlink > 1 {
		return 0
	}
	return stat.Ino
}

// copyLarge copies the large files of which the target has a version, and returns the others. paths has the names that
// the source's inodes had, and gets the current ones.
func (p *puller) copyLarge(ctx context.Context, large map[string]answer, paths map[uint64]string) ([]string, error) {
	for name := range large {
		inode := large[name].Inode
		if former, isKnown := paths[inode]; isKnown && large[former].Inode == 0 {
			p.followRename(former, name)
		}
		paths[inode] = name
	}

	var existing, others []string
	for _, name := range slices.Sorted(maps.Keys(large)) {
		if f, err := p.openFile(name); err == nil && f.Close() == nil {
			existing = append(existing, name)
		} else {
			others = append(others, name)
		}
	}

	missed, err := p.copyBlocks(ctx, existing)
	return append(others, missed...), err
}

// followRename saves the transfer of a renamed file, such as the many logs that PostgreSQL recycles when it stops. A
// wrong guess costs only time: the content is compared, and rsync brings back a name that is missing.
func (p *puller) followRename(former, name string) {
	if f, err := p.openFile(former); err == nil && f.Close() == nil {
		if to, err := volumedir.Below(p.target.Name(), name); err == nil {
			_ = unix.Renameat2(unix.AT_FDCWD, f.Name(), unix.AT_FDCWD, to, unix.RENAME_NOREPLACE)
		}
	}
}
