package restic

import (
	"time"

	"golang.org/x/sys/unix"
)

// creationTime returns when a file was created; zero if its file system does not know that.
func creationTime(path string) (time.Time, error) {
	var stat unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BTIME, &stat)
	if err != nil || stat.Mask&unix.STATX_BTIME == 0 {
		return time.Time{}, err
	}
	return time.Unix(stat.Btime.Sec, int64(stat.Btime.Nsec)), nil
}
