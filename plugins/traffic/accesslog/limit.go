package accesslog

import (
	"os"
	"syscall"
)

const (
	// oldSuffix differs from the names that logrotate gives.
	oldSuffix = ".old"
	// minRotated keeps the latest lines when something else fills the disk.
	minRotated = 64 << 20
)

// rotateIfTooLarge renames a log that is larger than the free space of its disk, and so deletes the one that it has
// renamed before. A fixed limit would take lines from a busy site that has room for them, and rotates them itself.
func rotateIfTooLarge(path string) bool {
	if !isTooLarge(path) {
		return false
	}
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close() //nolint:errcheck // it is only locked

	// Of two processes that share the log, the second must not rename the new, small file over the old one.
	if syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		return false
	}
	return isTooLarge(path) && os.Rename(path, path+oldSuffix) == nil
}

func isTooLarge(path string) bool {
	info, err := os.Lstat(path)
	if err != nil || !info.Mode().IsRegular() || info.Size() < minRotated {
		return false
	}
	var disk syscall.Statfs_t
	return syscall.Statfs(path, &disk) == nil && disk.Blocks > 0 && uint64(info.Size()) > disk.Bavail*uint64(disk.Bsize)
}
