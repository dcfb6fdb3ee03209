package cgroup

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// On machines with cgroup v1, the cpu and memory controllers have separate hierarchies. An instance has groups there
// only for its limits. Its processes are found with cgroup v2 or without groups.

// useLegacy uses cgroup v1 for the controllers that cgroup v2 does not have.
func (r *Root) useLegacy(name string) {
	r.legacy = map[string]string{}
	for _, controller := range slices.Clone(r.missing) {
		for _, base := range legacyBases(controller, "/proc/self/mountinfo", "/proc/self/cgroup") {
			dir := filepath.Join(base, parent, name)
			if usableLegacy(dir, controller) {
				r.legacy[controller] = dir
				r.missing = slices.DeleteFunc(r.missing, func(c string) bool { return c == controller })
				break
			}
		}
	}
}

// legacyBases returns the directories in which groups of a controller can be created: the top of its hierarchy, and the
// group of this process.
func legacyBases(controller, table, membership string) []string {
	mounts, err := readMounts(table, "cgroup")
	if err != nil {
		return nil
	}
	groups, err := os.ReadFile(membership)
	if err != nil {
		return nil
	}

	for _, m := range mounts {
		if !slices.Contains(strings.Split(m.VFSOptions, ","), controller) {
			continue
		}

		top := m.Mountpoint
		for line := range strings.Lines(string(groups)) {
			part := strings.SplitN(strings.TrimSpace(line), ":", 3)
			if len(part) == 3 && slices.Contains(strings.Split(part[1], ","), controller) {
				return slices.Compact([]string{top, filepath.Join(top, part[2])})
			}
		}
		return []string{top}
	}
	return nil
}

// usableLegacy creates the target's group, and reports whether limits work below it.
func usableLegacy(dir, controller string) bool {
	if os.MkdirAll(dir, 0o755) != nil {
		return false
	}
	for _, file := range []string{"cgroup.procs", legacyLimits[controller][0]} {
		f, err := os.OpenFile(filepath.Join(dir, file), os.O_WRONLY, 0)
		if err != nil {
			_ = os.Remove(dir) // unusable
			return false
		}
		_ = f.Close() // nothing was written to it
	}
	return true
}

// legacyLimits has the files with the limits of each controller, in the order in which they must be written. The last
// one of memory is the limit of memory and swap together. Some machines do not have it.
var legacyLimits = map[string][]string{
	"cpu":    {"cpu.cfs_period_us", "cpu.cfs_quota_us"},
	"memory": {"memory.limit_in_bytes", "memory.memsw.limit_in_bytes"},
}

func (l Limits) legacy(controller string) []string {
	switch {
	case controller == "cpu" && l.CPU > 0:
		return []string{strconv.Itoa(period), strconv.FormatInt(max(l.CPU*period/1000, 1000), 10)}
	case controller == "memory" && l.Memory > 0:
		bytes := strconv.FormatInt(l.Memory, 10)
		return []string{bytes, bytes}
	}
	return nil
}

func (g Group) createLegacy(limits Limits) error {
	for controller, dir := range g.legacy {
		values := limits.legacy(controller)
		if len(values) == 0 {
			continue
		}
		if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
			return err
		}
		for n, file := range legacyLimits[controller] {
			path := filepath.Join(dir, file)
			if err := set(path, values[n]); err != nil && (n == 0 || !errors.Is(err, os.ErrNotExist)) {
				return fmt.Errorf("set %s: %w", path, err)
			}
		}
	}
	return nil
}

func (g Group) legacySettings() string {
	var b strings.Builder
	for _, controller := range slices.Sorted(maps.Keys(g.legacy)) {
		for _, file := range legacyLimits[controller] {
			if data, err := os.ReadFile(filepath.Join(g.legacy[controller], file)); err == nil {
				fmt.Fprintf(&b, "%s=%s\n", file, strings.TrimSpace(string(data)))
			}
		}
	}
	return b.String()
}

// LimitFiles returns the files like ProcsFile of the groups in cgroup v1 that have only limits.
func (g Group) LimitFiles() []string {
	var files []string
	for _, controller := range slices.Sorted(maps.Keys(g.legacy)) {
		if _, err := os.Stat(g.legacy[controller]); err == nil {
			files = append(files, filepath.Join(g.legacy[controller], "cgroup.procs"))
		}
	}
	return files
}
