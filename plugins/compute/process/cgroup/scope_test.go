package cgroup

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// An instance whose record names a group in the service is still managed after the move to the scope.
func TestMoveInstances(t *testing.T) {
	mount, _, err := locate("/proc/self/mountinfo", "/proc/self/cgroup")
	needGroups(t, err)
	top := filepath.Join(mount, strings.ReplaceAll(t.TempDir(), "/", "-"))
	service := filepath.Join(top, "system.slice", "instard.service")
	needGroups(t, os.MkdirAll(service, 0o755))
	t.Cleanup(func() { removeAll(t, top) })
	if err := os.MkdirAll(filepath.Join(top, scopePath), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{top, filepath.Dir(service), filepath.Join(top, Slice)} {
		_ = set(filepath.Join(dir, "cgroup.subtree_control"), "+cpu +memory") // if cgroup v2 has them
	}
	g := openFirst([]string{service}, "local").Group("web-1")
	if err := g.Create(Limits{CPU: 500, Memory: 32 << 20}); err != nil {
		t.Fatal(err)
	}
	group, err := g.Open()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "sleep", "3600")
	cmd.SysProcAttr = &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: int(group.Fd())}
	needGroups(t, errors.Join(cmd.Start(), group.Close()))
	t.Cleanup(func() { _ = cmd.Wait() })
	before := g.Settings()
	if err := MoveInstances(service); err != nil {
		t.Fatal(err)
	}
	if left := subgroups(service); len(left) > 0 {
		t.Errorf("the service still has %v", left)
	}
	pids, err := g.Processes()
	if err != nil || !slices.Equal(pids, []int{cmd.Process.Pid}) || !g.Contains(cmd.Process.Pid) || !g.IsMoved() ||
		g.Settings() != before {
		t.Errorf("%s has %v (%v) and the limits %q, which were %q", g.path(), pids, err, g.Settings(), before)
	}
	if _, err := g.CPU(); err != nil {
		t.Error(err)
	}
	if err := errors.Join(g.Kill(), g.Remove(t.Context())); err != nil || g.Exists() {
		t.Errorf("the group cannot be removed: %v", err)
	}
}

func removeAll(t *testing.T, dir string) {
	t.Helper()
	for _, sub := range subgroups(dir) {
		removeAll(t, sub)
	}
	if err := os.Remove(dir); err != nil {
		t.Error(err)
	}
}
