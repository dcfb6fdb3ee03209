// Package cgroup creates a control group (cgroup v2) for every instance. It limits the instance, counts its usage, and
// has all its processes. If the machine does not support that, or only a part of it, the package reports what is
// missing and why.
package cgroup

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/moby/sys/mountinfo"
)

// parent is the group that contains the groups of all targets.
const parent = "instar"

// Root is the group of one target. It contains the groups of its instances.
type Root struct {
	base    string            // the directory of parent
	dir     string            // empty if groups cannot be used
	legacy  map[string]string // the target's groups in cgroup v1, by controller
	missing []string          // controllers that are not available
	reason  string            // why dir is empty or controllers are missing

	moved atomic.Pointer[Root] // see current
}

// controllers are the controllers for limits.
var controllers = []string{"cpu", "memory"}

// Open opens or creates the group with the given name. It never fails. On a machine without control groups, Available
// returns false.
func Open(name string) *Root {
	r := openUnified(name)
	r.useLegacy(name)
	return r
}

func openUnified(name string) *Root {
	mount, own, err := locate("/proc/self/mountinfo", "/proc/self/cgroup")
	if err != nil {
		return &Root{missing: slices.Clone(controllers), reason: err.Error()}
	}
	return openFirst(bases(mount, own), name)
}

// openFirst opens the target's group below the first base that allows it.
func openFirst(bases []string, name string) *Root {
	var failed []error
	for n, base := range bases {
		r, err := openAt(base, name)
		if err != nil {
			failed = append(failed, err)
			continue
		}
		for _, other := range bases[n+1:] { // an earlier version may have used it
			_ = os.Remove(filepath.Join(other, parent, name)) // fails while it has instances
		}
		return r
	}
	return &Root{missing: slices.Clone(controllers), reason: errors.Join(failed...).Error()}
}

// bases returns the groups that may contain those of instances, in order of preference: instard's scope, or else its
// systemd service, whose limits then also apply to the instances; the top of the hierarchy; and the group of this
// process, which may be the only one that an unprivileged daemon can use.
func bases(mount, own string) []string {
	list := []string{mount, filepath.Join(mount, own)}
	if service := filepath.Dir(own); service == scopePath || isDelegated(service, filepath.Base(own)) {
		list = slices.Insert(list, 0, filepath.Join(mount, service))
	}
	return slices.Compact(list)
}

// isDelegated reports whether systemd has delegated a service's group to the service, and runs the daemon in a subgroup
// (DelegateSubgroup=, from systemd 254 on). Otherwise the group has processes, and limits below it do not work.
// Subgroups with the name of a unit belong to systemd.
func isDelegated(service, subgroup string) bool {
	return filepath.Ext(service) == ".service" &&
		!slices.Contains([]string{".service", ".scope", ".slice"}, filepath.Ext(subgroup))
}

func openAt(base, name string) (*Root, error) {
	r := &Root{base: base, dir: filepath.Join(base, parent, name)}
	var err error
	r.missing, r.reason, err = r.build()
	if err != nil {
		return nil, err
	}
	// Check that processes can be moved there: the file must be writable.
	procs, err := os.OpenFile(filepath.Join(r.dir, "cgroup.procs"), os.O_WRONLY, 0)
	if err != nil {
		return nil, err
	}
	if err := procs.Close(); err != nil {
		return nil, err
	}
	return r, nil
}

// build creates the target's group, and returns the missing controllers with the reason.
func (r *Root) build() (missing []string, reason string, err error) {
	if err := os.MkdirAll(r.dir, 0o755); err != nil {
		return nil, "", err
	}
	for _, c := range controllers {
		if err := r.enable(c); err != nil {
			missing, reason = append(missing, c), err.Error()
		}
	}
	return missing, reason, nil
}

// enable enables a controller for the groups below r.
func (r *Root) enable(controller string) error {
	for _, dir := range []string{r.base, filepath.Dir(r.dir), r.dir} {
		available, err := os.ReadFile(filepath.Join(dir, "cgroup.controllers"))
		if err != nil {
			return err
		}
		if !slices.Contains(strings.Fields(string(available)), controller) {
			return fmt.Errorf("the kernel has no %s controller at %s", controller, dir)
		}
		control := filepath.Join(dir, "cgroup.subtree_control")
		if err := set(control, "+"+controller); err != nil {
			return fmt.Errorf("enable the %s controller: %w", controller, err)
		}
	}
	return nil
}

// Available reports whether instances have groups.
func (r *Root) Available() bool { return r.dir != "" }

// Has reports whether a controller ("cpu" or "memory") is available.
func (r *Root) Has(controller string) bool { return !slices.Contains(r.missing, controller) }

// Lacks returns why the limits of a controller do not work, and what to do. It returns "" if they work.
func (r *Root) Lacks(controller string) string {
	switch {
	case r.Has(controller):
		return ""
	case os.Geteuid() != 0:
		return "instard is not root and was given no " + controller +
			" control group: run it as root, or in a unit with Delegate=yes"
	}
	return "the machine offers no " + controller +
		" control group: boot it with cgroup v2, and in a container pass /sys/fs/cgroup on writable"
}

// WhyNoGroups returns why instances get no group of cgroup v2, or "".
func (r *Root) WhyNoGroups() string {
	r = r.current()
	if r.dir == "" {
		return "processes get no control group: " + r.reason
	}
	return ""
}

// String describes the available groups and limits for people.
func (r *Root) String() string {
	r = r.current()
	switch {
	case r.dir == "" && len(r.legacy) > 0:
		return "only for " + strings.Join(slices.Sorted(maps.Keys(r.legacy)), " and ") + " limits, by cgroup v1: " + r.reason
	case r.dir == "":
		return "no: " + r.reason
	case len(r.missing) > 0:
		return "groups without " + strings.Join(r.missing, " and ") + " limits: " + r.reason
	}
	if len(r.legacy) > 0 {
		return "yes, at " + r.dir + ", with " + strings.Join(slices.Sorted(maps.Keys(r.legacy)), " and ") +
			" limits by cgroup v1"
	}
	return "yes, with cpu and memory limits, at " + r.dir
}

// Group returns the group of an instance, which may not exist yet. If Available is false, it has only limits in cgroup
// v1.
func (r *Root) Group(id string) Group {
	r = r.current()
	g := Group{legacy: map[string]string{}}
	if r.dir != "" {
		g.root, g.dir = r, filepath.Join(r.dir, id)
	}
	for controller, dir := range r.legacy {
		g.legacy[controller] = filepath.Join(dir, id)
	}
	return g
}

// Sweep removes the empty groups of unknown instances.
func (r *Root) Sweep(known func(id string) bool) error {
	var errs []error
	for _, dir := range r.dirs() {
		entries, err := os.ReadDir(dir)
		errs = append(errs, err)
		for _, entry := range entries {
			if entry.IsDir() && !known(entry.Name()) {
				errs = append(errs, os.Remove(filepath.Join(dir, entry.Name())))
			}
		}
	}
	return errors.Join(errs...)
}

// dirs returns the directories of the target's groups in all hierarchies.
func (r *Root) dirs() []string {
	r = r.current()
	dirs := slices.Collect(maps.Values(r.legacy))
	if r.dir != "" {
		dirs = append(dirs, r.dir)
	}
	return dirs
}

// Populated returns the pids in the groups of instances, with the id of the instance.
func (r *Root) Populated() (map[int]string, error) {
	r = r.current()
	if r.dir == "" {
		return nil, nil
	}
	entries, err := os.ReadDir(r.dir)
	if err != nil {
		return nil, err
	}
	ids := map[int]string{}
	for _, entry := range entries {
		if !entry.IsDir() {
			continue
		}
		pids, err := r.Group(entry.Name()).Processes()
		if err != nil {
			return nil, err
		}
		for _, pid := range pids {
			ids[pid] = entry.Name()
		}
	}
	return ids, nil
}

// Close removes the target's group if it has no instances.
func (r *Root) Close() {
	for _, dir := range r.dirs() {
		_ = os.Remove(dir) // fails while it contains groups
	}
}

// locate returns the mount point of cgroup v2, and the group of this process.
func locate(table, membership string) (mount, own string, err error) {
	mount, err = findMount(table)
	if err != nil {
		return "", "", err
	}
	data, err := os.ReadFile(membership)
	if err != nil {
		return "", "", err
	}
	for line := range strings.Lines(string(data)) {
		if path, ok := strings.CutPrefix(strings.TrimSpace(line), "0::"); ok {
			return mount, path, nil
		}
	}
	return "", "", fmt.Errorf("%s has no cgroup v2 group", membership)
}

func findMount(table string) (string, error) {
	mounts, err := readMounts(table, "cgroup2")
	if err != nil {
		return "", err
	}
	if len(mounts) == 0 {
		return "", errors.New("cgroup v2 is not mounted")
	}
	return mounts[0].Mountpoint, nil
}

// readMounts returns the mounts of one type from a file such as /proc/self/mountinfo.
func readMounts(table, fileSystem string) ([]*mountinfo.Info, error) {
	f, err := os.Open(table)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	return mountinfo.GetMountsFromReader(f, mountinfo.FSTypeFilter(fileSystem))
}
