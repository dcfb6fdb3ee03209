package collector

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/plugins/compute/process/launch"
	"github.com/instarhq/instar/plugins/compute/process/logfile"
	"github.com/instarhq/instar/plugins/compute/process/procfs"
)

// deleted is the suffix that the kernel adds to the path of a deleted file.
const deleted = " (deleted)"

// readPipe has the flags for opening a pipe for reading.
const readPipe = unix.O_RDONLY | unix.O_NONBLOCK | unix.O_CLOEXEC

var errNotLost = errors.New("not the deleted pipe")

// lostPipes finds the deleted output pipes that instances still have open. It returns the open descriptors
// (/proc/PID/fd/N) by the path of the pipe.
func lostPipes(instances string) map[string][]string {
	found := map[string][]string{}
	first := firstProcesses(instances)
	// Ignore errors: processes that cannot be read have ended.
	_ = procfs.All(func(process procfs.Stat) {
		uid, err := procfs.UID(process.PID)
		if start, runs := first[uid]; err != nil || !runs || process.Start < start {
			return // not an instance
		}
		folder := filepath.Join("/proc", strconv.Itoa(process.PID), "fd")
		descriptors, _ := os.ReadDir(folder)
		for _, descriptor := range descriptors {
			link := filepath.Join(folder, descriptor.Name())
			target, _ := os.Readlink(link)
			path, lost := strings.CutSuffix(target, deleted)
			if lost && strings.HasPrefix(path, instances+"/") && strings.HasSuffix(path, logfile.PipeSuffix) {
				found[path] = append(found[path], link)
			}
		}
	})
	return found
}

// firstProcesses returns when the first instance of each user has started, in clock ticks after boot.
func firstProcesses(instances string) map[int]uint64 {
	first := map[int]uint64{}
	entries, _ := os.ReadDir(instances) // without it there is no instance
	for _, entry := range entries {
		main, started, err := launch.Started(filepath.Join(instances, entry.Name()))
		if err != nil || !started {
			continue
		}
		uid, err := procfs.UID(main.PID)
		if same, sameErr := main.Same(); err != nil || sameErr != nil || !same {
			continue
		}
		if start, known := first[uid]; !known || main.Start < start {
			first[uid] = main.Start
		}
	}
	return first
}

// findLost opens the pipe of an instance whose directory was deleted and created again without it.
func (c *collector) findLost(path string) (int, error) {
	if _, err := os.Lstat(filepath.Dir(path)); err != nil {
		return -1, err // the instance was removed, too
	}
	err := errNotLost
	for _, link := range c.lost()[path] {
		var fd int
		fd, err = openLost(link, path)
		if err == nil {
			return fd, nil
		}
	}
	return -1, err
}

// openLost opens a deleted pipe through the descriptor of a process. The pid or the descriptor may have been re-used,
// and opening another file could have side effects. So the file is checked first through an O_PATH descriptor.
func openLost(link, path string) (int, error) {
	handle, err := unix.Open(link, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	defer func() { _ = unix.Close(handle) }()
	self := "/proc/self/fd/" + strconv.Itoa(handle)
	if target, err := os.Readlink(self); err != nil || target != path+deleted || !isOwnPipe(handle) {
		return -1, errors.Join(errNotLost, err)
	}
	return unix.Open(self, readPipe, 0)
}

// isOwnPipe reports whether a file is a deleted pipe that belongs to this user. If the driver is root, instances have
// other users and cannot create such a pipe.
func isOwnPipe(fd int) bool {
	var st unix.Stat_t
	return unix.Fstat(fd, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFIFO && st.Nlink == 0 &&
		int(st.Uid) == os.Geteuid()
}
