package sandbox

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

const (
	groupsRoot = "/sys/fs/cgroup"
	// cpuPeriod is the kernel's default interval of a limit, in microseconds.
	cpuPeriod = 100_000
	// endLimit is the time in which killed processes must end.
	endLimit = time.Minute
)

// Limits apply to all processes of a sandbox together. Both are required.
type Limits struct {
	Memory int64 // bytes
	CPU    int64 // thousandths of a core
}

// groupsOf returns the control group of a sandbox in each hierarchy. With cgroup v2 alone, there is one.
func groupsOf(dir string) (groups []string) {
	isHierarchy := func(path string) bool { return exists(filepath.Join(path, "cgroup.procs")) }
	if isHierarchy(groupsRoot) {
		return []string{filepath.Join(groupsRoot, filepath.Base(dir))}
	}

	entries, _ := os.ReadDir(groupsRoot) // without groups, createGroups fails
	for _, entry := range entries {
		if top := filepath.Join(groupsRoot, entry.Name()); entry.IsDir() && isHierarchy(top) {
			groups = append(groups, filepath.Join(top, filepath.Base(dir)))
		}
	}
	return groups
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// get reads a control file; empty: the group has none.
func get(group, file string) string {
	data, _ := os.ReadFile(filepath.Join(group, file))
	return string(data)
}

func set(group, file, value string) error {
	f, err := os.OpenFile(filepath.Join(group, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

func createGroups(dir string, limits Limits) error {
	memory, quota := strconv.FormatInt(limits.Memory, 10), strconv.FormatInt(limits.CPU*cpuPeriod/1000, 10)
	isSet := map[string]bool{}
	for _, group := range groupsOf(dir) {
		top := filepath.Dir(group)
		for _, controller := range []string{"+cpu", "+memory"} {
			_ = set(top, "cgroup.subtree_control", controller) // another hierarchy may have it
		}
		if err := os.Mkdir(group, 0o755); err != nil {
			return err
		}

		// A group has only some of these files. With cgroup v1, it takes no process before it has processors.
		for _, s := range []struct{ file, value string }{
			{"memory.max", memory},
			{"memory.swap.max", "0"},
			{"cpu.max", quota},
			{"cpu.weight", "50"},
			{"memory.limit_in_bytes", memory},
			{"memory.memsw.limit_in_bytes", memory},
			{"cpu.cfs_quota_us", quota},
			{"cpu.shares", "512"},
			{"cpuset.cpus", get(top, "cpuset.cpus")},
			{"cpuset.mems", get(top, "cpuset.mems")},
		} {
			if s.value == "" || !exists(filepath.Join(group, s.file)) {
				continue
			}
			if err := set(group, s.file, s.value); err != nil {
				return err
			}
			isSet[s.file] = true
		}
	}

	hasMemory := isSet["memory.max"] || isSet["memory.limit_in_bytes"]
	hasCPU := isSet["cpu.max"] || isSet["cpu.cfs_quota_us"] || isSet["cpu.weight"] // some kernels have no quotas
	if !hasMemory || !hasCPU {
		return errors.New(groupsRoot + " lacks the controller for memory or for the CPU")
	}
	return nil
}

// enterGroups moves this process into the groups of a sandbox. For the children of this thread they are the roots, so
// the groups that drivers and engines create are within the limits.
func enterGroups(dir string) error {
	for _, group := range groupsOf(dir) {
		if err := set(group, "cgroup.procs", "0"); err != nil {
			return err
		}
	}
	if err := unix.Unshare(unix.CLONE_NEWCGROUP); err != nil {
		return fmt.Errorf("create a cgroup namespace: %w", err)
	}

	// With cgroup v2, a group that passes controllers on must have no processes.
	for _, group := range groupsOf(dir) {
		if !exists(filepath.Join(group, "cgroup.controllers")) {
			continue
		}
		if err := os.MkdirAll(filepath.Join(group, "init"), 0o755); err != nil {
			return err
		}
		if err := set(group, "init/cgroup.procs", "0"); err != nil {
			return err
		}
		for controller := range strings.FieldsSeq(get(group, "cgroup.controllers")) {
			if err := set(group, "cgroup.subtree_control", "+"+controller); err != nil {
				return err
			}
		}
	}
	return nil
}

// allGroups returns the groups of a sandbox with those below them, parents first.
func allGroups(dir string) (groups []string) {
	for _, top := range groupsOf(dir) {
		_ = filepath.WalkDir(top, func(path string, entry fs.DirEntry, _ error) error { // groups may vanish
			if entry != nil && entry.IsDir() {
				groups = append(groups, path)
			}
			return nil
		})
	}
	return groups
}

// thaw lets killed processes end, which the freezer of cgroup v1 prevents.
func thaw(dir string) {
	for _, group := range allGroups(dir) {
		_ = set(group, "freezer.state", "THAWED") // only one hierarchy has the file
	}
}

// removeGroups waits until the processes of a sandbox have ended, and removes its groups.
func removeGroups(dir string) error {
	ctx, cancel := context.WithTimeout(context.Background(), endLimit)
	defer cancel()

	pause := retry.Backoff{First: 5 * time.Millisecond, Most: time.Second}
	for {
		thaw(dir)
		var failure error
		for _, group := range slices.Backward(allGroups(dir)) {
			if err := os.Remove(group); err != nil {
				failure = err
			}
		}
		if failure == nil || pause.Wait(ctx) != nil {
			return failure
		}
	}
}

// HasLackedMemory reports whether the kernel has killed a process of the sandbox for lack of memory.
func (s *Sandbox) HasLackedMemory() bool {
	return slices.ContainsFunc(allGroups(s.Dir), func(group string) bool {
		events := get(group, "memory.events") + get(group, "memory.oom_control")
		return strings.Contains(events, "oom_kill ") && !strings.Contains(events, "oom_kill 0")
	})
}
