package volumedir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/nodefile"
)

// TestWrite stores one byte on the disk of a directory. The file has no name, so nothing stays, also after a crash.
// It does not return while the disk hangs.
func TestWrite(dir string) error {
	file, err := os.OpenFile(dir, os.O_WRONLY|unix.O_TMPFILE, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // the content is not needed

	if _, err := file.Write([]byte{0}); err != nil {
		return err
	}
	return file.Sync()
}

// FaultOf returns what an error of TestWrite shows about the disk. It is empty for a lack of space, of descriptors or
// of rights, and for a directory that does not exist yet: a disk that works has those, too.
func FaultOf(err error) core.DiskFault {
	switch {
	case errors.Is(err, unix.EROFS):
		return core.DiskReadOnly
	case errors.Is(err, unix.EIO), errors.Is(err, unix.EUCLEAN):
		return core.DiskFails
	}
	return ""
}

// DeviceOf identifies the file system of a directory.
func DeviceOf(dir string) (uint64, error) {
	var stat unix.Stat_t
	err := unix.Stat(dir, &stat)
	return stat.Dev, err
}

// CompletedWrites returns how many writes the block device of a directory has completed; 0: that is not known.
func CompletedWrites(dir string) uint64 {
	device, _ := DeviceOf(dir)
	if unix.Major(device) == 0 { // btrfs has numbers of its own
		device = mountedDevice(dir)
	}

	const writesField = 4
	data, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(device), unix.Minor(device)))
	fields := strings.Fields(string(data))
	if len(fields) <= writesField {
		return 0
	}
	writes, _ := strconv.ParseUint(fields[writesField], 10, 64)
	return writes
}

// mountedDevice returns the device that the mount of a directory names as its source; 0: it names none.
func mountedDevice(dir string) uint64 {
	dir, _ = filepath.EvalSymlinks(dir)
	mounts, _ := mountinfo.GetMounts(nil) // without the table, no device is known

	// The deepest mount above the directory counts, and of several at one place the last.
	var point, source string
	for _, m := range mounts {
		if nodefile.Contains(m.Mountpoint, dir) && len(m.Mountpoint) >= len(point) {
			point, source = m.Mountpoint, m.Source
		}
	}

	var stat unix.Stat_t
	if !strings.HasPrefix(source, "/dev/") || unix.Stat(source, &stat) != nil {
		return 0
	}
	return stat.Rdev
}
