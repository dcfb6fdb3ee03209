package volumedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/sdk/kit/durable"
)

// A disk that is mounted inside a source leaves an empty directory when it is missing. So the node records which ones
// the last backup of the source has read.

func (d Dir) disksFile(u *Use) string {
	return filepath.Join(string(d)+".created", ".disks", filepath.Base(d.UseFile(u)))
}

// DisksIn returns the file systems inside a source that have files, and keep them over a reboot.
func DisksIn(source string) (disks []FileSystem, err error) {
	names, err := mountsIn(source)
	if err != nil {
		return nil, err
	}

	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		point := filepath.Join(source, name)
		if isTransient(point) || IsEmpty(point) {
			continue
		}

		found, err := FileSystemOf(point)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if found.Mount == point { // otherwise a later mount hides it
			disks = append(disks, found)
		}
	}
	return disks, nil
}

// isTransient reports whether a file system is of a type that programs mount and unmount as they work.
func isTransient(dir string) bool {
	types := []uint32{
		unix.TMPFS_MAGIC, unix.RAMFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC, unix.SQUASHFS_MAGIC, unix.PROC_SUPER_MAGIC,
		unix.SYSFS_MAGIC, unix.NSFS_MAGIC, unix.DEVPTS_SUPER_MAGIC, unix.CGROUP_SUPER_MAGIC, unix.CGROUP2_SUPER_MAGIC,
	}
	var system unix.Statfs_t
	return unix.Statfs(dir, &system) == nil && slices.Contains(types, uint32(system.Type)) // magic numbers have 32 bits
}

// CheckDisks returns an error if a disk of the last backup is not mounted inside a source.
func (d Dir) CheckDisks(u *Use) error {
	var saved []FileSystem
	err := durable.ReadJSON(d.disksFile(u), &saved)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = CheckMounted(saved)
	}
	if err != nil {
		return fmt.Errorf("%w. If you have moved or removed its files on purpose, run there: rm %s", err, d.disksFile(u))
	}
	return nil
}

// CheckMounted returns an error unless each of some disks is still at its mount point.
func CheckMounted(disks []FileSystem) error {
	for _, disk := range disks {
		found, err := FileSystemOf(disk.Mount)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if !disk.IsSame(found) {
			return fmt.Errorf("%s is on another file system than before: mount its disk", disk.Mount)
		}
	}
	return nil
}

// WriteDisks records the disks that a backup has read.
func (d Dir) WriteDisks(u *Use, disks []FileSystem) error {
	path := d.disksFile(u)
	if len(disks) == 0 {
		return durable.RemoveTree(path)
	}

	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return durable.WriteJSON(path, disks)
}
