package hostcheck

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
)

// unfit has the file systems that do not suit data, by their magic number.
var unfit = map[uint32]string{
	unix.TMPFS_MAGIC:           "tmpfs, which loses all data at a reboot",
	unix.RAMFS_MAGIC:           "ramfs, which loses all data at a reboot",
	unix.OVERLAYFS_SUPER_MAGIC: "an overlay, which usually ends with its container",
	unix.NFS_SUPER_MAGIC:       "NFS, where locks and fsync depend on the server",
	unix.CIFS_SUPER_MAGIC:      "SMB, where locks, owners and fsync depend on the server",
	unix.SMB2_SUPER_MAGIC:      "SMB, where locks, owners and fsync depend on the server",
	unix.CEPH_SUPER_MAGIC:      "CephFS, where locks and fsync depend on the network",
	unix.V9FS_MAGIC:            "9p, where locks and fsync depend on the server",
	unix.FUSE_SUPER_MAGIC:      "FUSE, where locks and fsync depend on its program",
}

func (c *checker) checkStorage(context.Context) {
	dirs := append([]string{c.DataDir}, c.Volumes...)
	own := filepath.Join(c.DataDir, "volumes")
	data, _ := volumedir.FileSystemOf(c.DataDir) // it is missing before the first start
	if found, err := volumedir.FileSystemOf(own); err == nil && found.Mount != data.Mount {
		dirs = append(dirs, own)
	}
	for _, dir := range slices.Compact(dirs) {
		if point := volumedir.MissingMount(filepath.Join(c.root, "/etc/fstab"), dir); point != "" {
			c.add(Problem, "mount "+quote(point), "%s: %s is in /etc/fstab, but not mounted", dir, point)
			continue
		}
		var stat unix.Statfs_t
		existing, err := dir, unix.Statfs(dir, &stat)
		for errors.Is(err, fs.ErrNotExist) && existing != filepath.Dir(existing) {
			existing = filepath.Dir(existing)
			err = unix.Statfs(existing, &stat)
		}
		if err != nil {
			c.unchecked("the file system of "+dir, err)
			continue
		}
		c.checkFileSystem(dir, existing, &stat)
	}
}

// checkFileSystem judges the file system of a directory. existing is the directory, or its nearest parent that exists.
func (c *checker) checkFileSystem(dir, existing string, stat *unix.Statfs_t) {
	before, point := len(c.findings), `"$(findmnt -no TARGET -T `+quote(existing)+`)"`
	if why := unfit[uint32(stat.Type)]; why != "" {
		c.add(Warning, "", "%s is on %s; mount a local disk there", dir, why)
	}
	if stat.Flags&unix.ST_RDONLY != 0 {
		c.add(Problem, "mount -o remount,rw "+point, "%s is on a read-only file system", dir)
	}
	if stat.Flags&unix.ST_NOEXEC != 0 && dir == c.DataDir {
		c.add(Problem, "mount -o remount,exec "+point,
			"%s is mounted with noexec, so programs in it cannot start; change /etc/fstab, too", dir)
	}
	free, usage := stat.Bavail*uint64(stat.Bsize), "du -xh -d 2 "+point+" | sort -h | tail"
	disk := core.Disk{Size: stat.Blocks * uint64(stat.Bsize), Free: free, Inodes: stat.Files, FreeInodes: stat.Ffree}
	switch {
	case stat.Blocks == 0: // it has no size
	case disk.IsFull():
		c.add(Problem, usage, "%s is full: %d MiB are free; delete files, or enlarge it", dir, free>>20)
	case disk.IsNearlyFull():
		c.add(Warning, usage, "%s is nearly full: %d MiB are free; delete files, or enlarge it", dir, free>>20)
	case disk.LacksInodes():
		c.add(Warning, "du -x --inodes -d 2 "+point+" | sort -n | tail", "%s has only %d inodes left; delete files",
			dir, stat.Ffree)
	}
	if len(c.findings) == before {
		c.add(OK, "", "%s: %d MiB are free", dir, free>>20)
	}
}
