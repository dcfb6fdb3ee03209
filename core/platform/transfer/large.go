package transfer

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/btrfs"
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

// copyLarge copies large files, and returns those that it leaves to rsync. paths has the names that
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
		p.createFile(name)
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
	f, err := p.openFile(former)
	if err != nil || f.Close() != nil {
		return
	}

	p.create(name, func(path string) error {
		err := volumedir.Below(p.target.Name(), former, func(former string) error {
			return unix.Renameat2(unix.AT_FDCWD, former, unix.AT_FDCWD, path, unix.RENAME_NOREPLACE)
		})
		if err != nil {
			return err
		}

		delete(p.layouts, name)
		if known, isKnown := p.layouts[former]; isKnown {
			p.layouts[name] = known
			delete(p.layouts, former)
		}
		return nil
	})
}

// create makes an entry of the target, and its directories. If something is in the way, that is left to rsync.
func (p *puller) create(name string, at func(path string) error) {
	err := volumedir.Below(p.target.Name(), name, at)
	if errors.Is(err, fs.ErrNotExist) && filepath.Dir(name) != "." {
		p.create(filepath.Dir(name), func(path string) error { return os.Mkdir(path, 0o700) })
		_ = volumedir.Below(p.target.Name(), name, at)
	}
}

func (p *puller) createFile(name string) {
	p.create(name, func(path string) error { return unix.Mknod(path, unix.S_IFREG|0o600, 0) })
}

// extentsPerFile is the memory that a layout needs by itself, in extents.
const extentsPerFile = 16

// roomForExtents returns how many more extents may be kept. Files after that are compared by their sums.
func (p *puller) roomForExtents() int {
	room := btrfs.MaxExtents
	for _, known := range p.layouts {
		room -= len(known.Layout.Extents) + extentsPerFile
	}
	return room
}

func (p *puller) keepLayout(name string, layout *btrfs.Layout) {
	if info, err := os.Lstat(filepath.Join(p.target.Name(), name)); err == nil && p.isAhead {
		p.layouts[name] = volumedir.Received{Layout: layout, File: info}
	}
}

// takeLayouts removes the layouts of files that will be written, and returns those that still describe them.
func (p *puller) takeLayouts(files []string) map[string]*btrfs.Layout {
	taken := map[string]*btrfs.Layout{}
	for _, name := range files {
		known, isKnown := p.layouts[name]
		if isKnown && isUnchanged(filepath.Join(p.target.Name(), name), known.File) {
			taken[name] = known.Layout
		}
		delete(p.layouts, name)
	}
	return taken
}

// isUnchanged notices what rsync does in a pass ahead: it deletes a large file, or replaces it by a small one.
func isUnchanged(path string, before fs.FileInfo) bool {
	now, err := os.Lstat(path)
	if err != nil || now.Size() < largeFile {
		return false
	}
	return os.SameFile(now, before) && now.Size() == before.Size()
}
