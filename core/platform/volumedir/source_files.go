package volumedir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// NearestExisting returns a path, or else the closest of its parents that exists.
func NearestExisting(path string) string {
	for !isPresent(path) && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}
	return path
}

// HasData reports whether a source has files of a service. One that cannot be read may have some (I16).
func HasData(source string) bool {
	dir, err := os.OpenFile(source, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	defer func() { _ = dir.Close() }() // only read

	for {
		names, err := dir.Readdirnames(1)
		if err != nil {
			return !errors.Is(err, io.EOF)
		}
		if isData(source, names[0]) {
			return true
		}
	}
}

// IsRemote reports whether a directory is on a kind of file system that other machines may have mounted, too.
func IsRemote(dir string) bool {
	types := []uint32{
		unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC, unix.FUSE_SUPER_MAGIC,
		unix.V9FS_MAGIC, unix.OCFS2_SUPER_MAGIC,
	}
	var system unix.Statfs_t
	return unix.Statfs(dir, &system) == nil && slices.Contains(types, uint32(system.Type)) // magic numbers have 32 bits
}

// CheckSourceMounts returns an error if a file system is mounted in a source. A restore would move it with the files.
func CheckSourceMounts(source string) error {
	names, err := mountsIn(source)
	if err != nil || len(names) == 0 {
		return err
	}
	return errMountPoint(filepath.Join(source, names[0]))
}

func errMountPoint(path string) error {
	return fmt.Errorf("%s is a mount point; unmount it, and restore again", path)
}

// checkMovable returns an error if a program writes to a file of a source, or if a file system is mounted in it. Both
// would move with the files.
func checkMovable(ctx context.Context, source string) error {
	if !HasData(source) {
		return nil
	}

	writers := writingProcesses()
	return Walk(source, func(f Found) error {
		if f.Name == "." || strings.HasPrefix(f.Name, workPrefix) {
			return nil
		}

		var info unix.Statx_t
		err := unix.Statx(unix.AT_FDCWD, f.Path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_INO, &info)
		path := filepath.Join(source, f.Name)
		if info.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 {
			return errMountPoint(path)
		}
		if pid, isOpen := writers[openFileOf(&info)]; isOpen {
			return fmt.Errorf("process %s writes to %s; end it, and restore again", pid, path)
		}
		return cmp.Or(err, ctx.Err())
	})
}

// openFile identifies a file in all mount namespaces.
type openFile struct{ device, inode uint64 }

func openFileOf(info *unix.Statx_t) openFile {
	return openFile{unix.Mkdev(info.Dev_major, info.Dev_minor), info.Ino}
}

// writingProcesses returns the id of a process for each file that is open for writing.
func writingProcesses() map[openFile]string {
	writers := map[openFile]string{}
	links, _ := filepath.Glob("/proc/[0-9]*/fd/*") // the pattern is valid
	for _, link := range links {
		if access, err := os.Lstat(link); err != nil || access.Mode()&0o200 == 0 {
			continue
		}

		var info unix.Statx_t
		if unix.Statx(unix.AT_FDCWD, link, unix.AT_STATX_DONT_SYNC, unix.STATX_INO, &info) == nil {
			writers[openFileOf(&info)] = strings.Split(link, "/")[2]
		}
	}
	return writers
}
