package guard

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/systemd"
)

const (
	// leaseTime is how far the deadline of a lease is ahead, and renewEvery how often it is moved.
	leaseTime  = 5 * time.Second
	renewEvery = 500 * time.Millisecond
	// maxLeaseSize is more than the size of a lease with the longest path.
	maxLeaseSize = 64 << 10
)

// lease is the content of the file that allows a control group to be frozen, or to run. It is never synced, because a
// crash of the machine ends both, and a busy disk must not delay it.
type lease struct {
	Cgroup   string        `json:"cgroup"`
	Service  string        `json:"service,omitempty"`
	Boot     string        `json:"boot"`
	Deadline time.Duration `json:"deadline"` // after the boot
}

// SinceBoot reads a clock that all processes share, and that cannot be set.
func SinceBoot() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &t) // every kernel that Go supports has it
	return time.Duration(t.Nano())
}

// createLease creates the file of a lease in dir.
func createLease(dir, cgroup string) (*os.File, *lease, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, nil, err
	}
	file, err := os.CreateTemp(dir, "lease-")
	if err != nil {
		return nil, nil, err
	}
	l := &lease{Cgroup: cgroup, Boot: systemd.BootID("/")}
	if err := l.renew(file); err != nil {
		return nil, nil, errors.Join(err, file.Close(), os.Remove(file.Name()))
	}
	return file, l, nil
}

// renew moves the deadline of a freeze.
func (l *lease) renew(file *os.File) error {
	l.Deadline = SinceBoot() + leaseTime
	return l.write(file)
}

// write writes in place, so that it needs no new file on a full disk. readLease ignores the rest of a longer text.
func (l *lease) write(file *os.File) error {
	data, err := json.Marshal(l)
	if err == nil {
		_, err = file.WriteAt(data, 0)
	}
	return err
}

// openLease opens a lease for reading. Without O_NOATIME a read could wait for the journal of a busy disk.
func openLease(path string) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOATIME, 0)
	if errors.Is(err, fs.ErrPermission) { // the flag is only for the owner
		return os.Open(path)
	}
	return file, err
}

func readLease(file *os.File) (l lease, err error) {
	err = json.NewDecoder(io.NewSectionReader(file, 0, maxLeaseSize)).Decode(&l)
	return l, err
}

// ThawAll thaws the control groups of all leases in dir, and removes the leases. No process may be freezing with dir.
func ThawAll(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		err = errors.Join(err, endLease(filepath.Join(dir, entry.Name())))
	}
	return err
}

// endLease thaws the group of a lease, and then removes the lease.
func endLease(path string) error {
	file, err := openLease(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // its guard was faster
	}
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // only read
	// Nothing is frozen before the lease is complete. After another boot, the path may be that of another group.
	l, err := readLease(file)
	if err == nil && l.Boot == systemd.BootID("/") {
		if err := thaw(l.Cgroup); err != nil {
			return fmt.Errorf("thaw %s: %w", l.Cgroup, err)
		}
	}
	_ = os.Remove(path) // on a read-only disk it stays, and the next call only thaws again
	return nil
}
