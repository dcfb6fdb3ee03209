package volumedir

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/btrfs"
	"github.com/instarhq/instar/core/platform/systemd"
)

// Mark is a moment of a directory. A file that changes after it has a later ctime, so the next pass of a copy need not
// read the other files, unless they were open for writing (isUnsettled). With the zero Mark a pass compares everything,
// and also after a restart of the machine or a step of its clock.
type Mark struct {
	Time   time.Time `json:"time,omitzero"`
	Boot   string    `json:"boot,omitempty"`
	Booted time.Time `json:"booted,omitzero"`  // by the wall clock, so a step of that clock changes it
	Device uint64    `json:"device,omitempty"` // the mark says nothing about other file systems
	// Noted has the directoryID of each directory and the unsettledID of each such file, sorted. Only ListChanges sets and
	// reads it. It is one list, because a target of an earlier release returns only the fields that it knows.
	Noted []uint64 `json:"directories,omitempty"`
	// State is that of the Journal of a mirror, and Paths has the names of large files by inode. Both are for transfers.
	State string            `json:"state,omitempty"`
	Paths map[uint64]string `json:"-"`
	// Received has, by path, the large files that a transfer has copied from btrfs.
	Received map[string]Received `json:"-"`
}

// Received is a file of a copy, and the layout that its content had on the source.
type Received struct {
	File   fs.FileInfo
	Layout *btrfs.Layout
}

const (
	// markMargin is how much earlier than its creation a mark is, because the times of files lag behind the clock.
	markMargin = time.Second
	// maxClockStep is the largest step of the clock that a mark tolerates.
	maxClockStep = markMargin / 4
)

// NewMark returns the current moment of a directory. It syncs the file system: only then does the next write through
// mmap change the ctime. The mark is valid for all directories of that file system. It is zero if the directory does
// not exist, or if the ctimes of its file system are not reliable.
func NewMark(dir string) (Mark, error) {
	var stat unix.Stat_t
	var system unix.Statfs_t
	err := errors.Join(unix.Stat(dir, &stat), unix.Statfs(dir, &system))
	if errors.Is(err, fs.ErrNotExist) {
		return Mark{}, nil
	}
	if err != nil {
		return Mark{}, fmt.Errorf("%s: %w", dir, err)
	}
	if !hasReliableTimes(&system) {
		return Mark{}, nil
	}
	m := Mark{Boot: systemd.BootID("/"), Booted: bootTime(), Device: stat.Dev}
	m.Time = time.Now().Add(-markMargin).UTC()
	if err := syncAll(dir); err != nil {
		return Mark{}, err
	}
	return m, nil
}

// hasReliableTimes reports whether each change of a file is known to set its ctime by this machine's clock. That is not
// so on tmpfs, which misses writes through mmap, and on NFS, which uses the server's clock.
func hasReliableTimes(system *unix.Statfs_t) bool {
	switch system.Type {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC:
		return true
	}
	return false
}

// bootTime returns when the machine started, by the wall clock.
func bootTime() time.Time {
	var up unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &up) // after an error, each mark looks like a step of the clock
	return time.Now().Add(-time.Duration(up.Nano())).UTC()
}

// validated returns the mark, or the zero Mark if ctimes cannot be compared with it any more.
func (m Mark) validated() Mark {
	if m.Boot == "" || m.Boot != systemd.BootID("/") || bootTime().Sub(m.Booted).Abs() > maxClockStep {
		return Mark{}
	}
	return m
}

// isAfter reports whether the last change of a file was before the mark.
func (m Mark) isAfter(stat *syscall.Stat_t) bool {
	changed := time.Unix(stat.Ctim.Unix())
	if stat.Ctim.Nsec == 0 { // ext4 with small inodes stores whole seconds
		changed = changed.Add(time.Second)
	}
	return stat.Dev == m.Device && m.Time.After(changed)
}

// directoryID identifies a directory at a path. If a directory is renamed, its files keep their ctimes, and may have
// the sizes and mtimes of the files that had those paths before. So a ctime counts only in a directory that the
// previous pass has seen at the same path.
func directoryID(path string, stat *syscall.Stat_t) uint64 {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64([]byte(path), stat.Ino))
	return binary.BigEndian.Uint64(sum[:])
}

// unsettledID identifies a file that the next pass must read again.
func unsettledID(stat *syscall.Stat_t) uint64 { return stat.Ino }

func isNoted(sorted []uint64, id uint64) bool {
	_, found := slices.BinarySearch(sorted, id)
	return found
}
