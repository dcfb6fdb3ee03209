package guard

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/sdk/kit/retry"
)

// freezeTimeout is how long the processes of a group may need to leave the kernel. Meanwhile the others are frozen.
const freezeTimeout = 10 * time.Second

// freezer has the control files of a group. They differ between the versions of cgroup.
type freezer struct {
	control, frozen, thawed string // the file to write, and its values
	status, done            string // the file to read, and its line when all processes are frozen
}

// freezerOf returns the freezer of the control group with the directory dir.
func freezerOf(dir string) (freezer, error) {
	var system unix.Statfs_t
	if err := unix.Statfs(dir, &system); err != nil {
		return freezer{}, fmt.Errorf("control group %s: %w", dir, err)
	}
	switch system.Type {
	case unix.CGROUP2_SUPER_MAGIC:
		return freezer{
			control: filepath.Join(dir, "cgroup.freeze"), frozen: "1", thawed: "0",
			status: filepath.Join(dir, "cgroup.events"), done: "frozen 1",
		}, nil
	case unix.CGROUP_SUPER_MAGIC:
		file := filepath.Join(dir, "freezer.state")
		return freezer{control: file, frozen: "FROZEN", thawed: "THAWED", status: file, done: "FROZEN"}, nil
	}
	return freezer{}, fmt.Errorf("%s is not a control group", dir)
}

// Check returns an error if this process cannot freeze the control group with the directory cgroup.
func Check(cgroup string) error {
	f, err := freezerOf(cgroup)
	if err != nil {
		return err
	}
	if err := unix.Access(f.control, unix.W_OK); err != nil {
		return fmt.Errorf("cannot write %s: %w", f.control, err)
	}
	pids, err := processesIn(cgroup)
	switch {
	case err != nil:
		return err
	case len(pids) == 0:
		return fmt.Errorf("control group %s has no processes", cgroup)
	case slices.Contains(pids, strconv.Itoa(os.Getpid())):
		return fmt.Errorf("control group %s contains instard itself", cgroup)
	}
	return nil
}

// processesIn returns the pids in a control group and in those below it.
func processesIn(cgroup string) (pids []string, err error) {
	err = filepath.WalkDir(cgroup, func(dir string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			// A threaded group cannot be read, and its parent lists its processes.
			list, _ := os.ReadFile(filepath.Join(dir, "cgroup.procs")) //nolint:gosec // the kernel's files have no links
			pids = append(pids, strings.Fields(string(list))...)
		}
		return err
	})
	return pids, err
}

func (f *freezer) set(value string) error {
	file, err := os.OpenFile(f.control, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.WriteString(value)
	return errors.Join(err, file.Close())
}

// isFrozen reports whether all processes of the group are frozen.
func (f *freezer) isFrozen() bool { return hasLine(f.status, f.done) }

// isThawed reports whether the group is neither frozen nor freezing.
func (f *freezer) isThawed() bool { return hasLine(f.control, f.thawed) }

func hasLine(file, line string) bool {
	data, err := os.ReadFile(file)
	return err == nil && slices.Contains(strings.Split(string(data), "\n"), line)
}

// freeze returns when all processes are frozen. After an error the caller must thaw them.
func (f *freezer) freeze(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, freezeTimeout,
		fmt.Errorf("a process has not stopped within %s; it may wait for a disk", freezeTimeout))
	defer cancel()
	for pause := (retry.Backoff{First: 200 * time.Microsecond, Most: 10 * time.Millisecond}); ; {
		// cgroup v1 can miss a process that is just starting, so the request is repeated.
		if err := f.set(f.frozen); err != nil || f.isFrozen() {
			return err
		}
		if pause.Wait(ctx) != nil {
			return context.Cause(ctx)
		}
	}
}

// thaw lets the processes of a control group continue. A group that was removed is not an error.
func thaw(cgroup string) error {
	f, err := freezerOf(cgroup)
	if err == nil {
		err = f.set(f.thawed)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENODEV) {
		return nil
	}
	return err
}
