package cgroup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Under systemd, instard keeps drivers and instances in a delegated scope, outside its own service.
const (
	Slice = "instar.slice"
	Scope = "instar-workloads.scope"
)

// scopePath is the scope's group below the mount point.
const scopePath = "/" + Slice + "/" + Scope

// Mount is where systemd mounts cgroup v2.
const Mount = "/sys/fs/cgroup"

// current returns the root for new instances. That is another one after instard has moved this process from its service
// to the scope.
func (r *Root) current() *Root {
	if moved := r.moved.Load(); moved != nil {
		return moved
	}
	if filepath.Ext(r.base) != ".service" {
		return r
	}
	_, own, err := locate("/proc/self/mountinfo", "/proc/self/cgroup")
	if err != nil || filepath.Dir(own) != scopePath {
		return r
	}
	r.moved.CompareAndSwap(nil, Open(filepath.Base(r.dir)))
	return r.moved.Load()
}

// movedDir returns the directory to which MoveInstances moves an instance's group. It returns "" if the group is not in
// a service.
func movedDir(dir string) string {
	service, instance, ok := strings.Cut(dir, ".service/"+parent+"/")
	if !ok {
		return ""
	}
	// The groups between the mount point and a service are slices.
	mount := filepath.Dir(service)
	for filepath.Ext(mount) == ".slice" {
		mount = filepath.Dir(mount)
	}
	return filepath.Join(mount, scopePath, parent, instance)
}

// path returns the directory that the group has now.
func (g Group) path() string {
	if moved := movedDir(g.dir); moved != "" && !isDir(g.dir) && isDir(moved) {
		return moved
	}
	return g.dir
}

// IsMoved reports whether MoveInstances has moved the group. The kernel does not count the memory that its processes
// had before.
func (g Group) IsMoved() bool { return g.path() != g.dir }

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// MoveInstances moves the groups of all instances from the directory of a service to the scope, with their limits. The
// scope must exist.
func MoveInstances(service string) error {
	top := filepath.Join(service, parent)
	if !isDir(top) {
		return nil
	}
	for _, target := range subgroups(top) {
		for _, dir := range subgroups(target) {
			if err := moveInstance(dir); err != nil {
				return fmt.Errorf("move the control group %s: %w", dir, err)
			}
		}
		if err := os.Remove(target); err != nil {
			return err
		}
	}
	return os.Remove(top)
}

// DisableControllers undoes what the driver has enabled for the groups below a service. systemd 258 and later cannot
// start a service that has controllers enabled.
func DisableControllers(service string) error {
	var errs []error
	for _, c := range controllers {
		errs = append(errs, set(filepath.Join(service, "cgroup.subtree_control"), "-"+c))
	}
	return errors.Join(errs...)
}

func subgroups(dir string) []string {
	entries, _ := os.ReadDir(dir) // a group that is gone has none
	var dirs []string
	for _, entry := range entries {
		if entry.IsDir() {
			dirs = append(dirs, filepath.Join(dir, entry.Name()))
		}
	}
	return dirs
}

func moveInstance(dir string) error {
	to := movedDir(dir)
	target := filepath.Dir(to)
	if _, err := openAt(filepath.Dir(filepath.Dir(target)), filepath.Base(target)); err != nil {
		return err
	}
	if err := os.MkdirAll(to, 0o755); err != nil {
		return err
	}
	for file := range (Limits{CPU: 1, Memory: 1}).files() {
		value, err := os.ReadFile(filepath.Join(dir, file))
		if err == nil {
			err = set(filepath.Join(to, file), string(value))
		}
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	if err := MoveProcesses(dir, to, func(int) bool { return true }); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second) // for processes that are ending
	defer cancel()
	return removeGroup(ctx, dir)
}

// moveRounds limits how often MoveProcesses looks for processes that were started during the move.
const moveRounds = 100

// MoveProcesses moves the selected processes from one group to another.
func MoveProcesses(from, to string, selects func(pid int) bool) error {
	for range moveRounds {
		pids, err := Group{dir: from}.Processes()
		if err != nil {
			return err
		}
		found := false
		for _, pid := range pids {
			if !selects(pid) {
				continue
			}
			found = true
			err := set(filepath.Join(to, "cgroup.procs"), strconv.Itoa(pid))
			if err != nil && !errors.Is(err, syscall.ESRCH) {
				return fmt.Errorf("move process %d to %s: %w", pid, to, err)
			}
		}
		if !found {
			break
		}
	}
	return nil // the kernel does not move a process that is ending
}
