package cgroup

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk/kit/waittest"
)

func TestLocate(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	unified := write("unified",
		"24 1 0:21 / /proc rw - proc proc rw\n31 23 0:27 / /sys/fs/cgroup rw shared:9 - cgroup2 cgroup2 rw,nsdelegate\n")
	spaces := write("spaces", `31 23 0:27 / /my\040groups rw - cgroup2 cgroup2 rw`+"\n")
	legacy := write("legacy", "30 23 0:26 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n")
	own := write("own", "4:memory:/x\n0::/system.slice/instard.service\n")
	none := write("none", "4:memory:/x\n")
	for _, c := range []struct{ mounts, own, mount, path, fault string }{
		{unified, own, "/sys/fs/cgroup", "/system.slice/instard.service", ""},
		{spaces, own, "/my groups", "/system.slice/instard.service", ""},
		{legacy, own, "", "", "not mounted"},
		{unified, none, "", "", "has no cgroup v2 group"},
	} {
		mount, path, err := locate(c.mounts, c.own)
		if mount != c.mount || path != c.path || (err == nil) != (c.fault == "") ||
			err != nil && !strings.Contains(err.Error(), c.fault) {
			t.Errorf("%s, %s: %q, %q, %v", c.mounts, c.own, mount, path, err)
		}
	}
}

func TestBases(t *testing.T) {
	//nolint:lll // the lines are data
	for own, want := range map[string]string{
		"/":                                    "/g",
		"/system.slice/instard.service":        "/g /g/system.slice/instard.service",
		"/system.slice/instard.service/daemon": "/g/system.slice/instard.service /g /g/system.slice/instard.service/daemon",
		scopePath + "/drivers":                 "/g" + scopePath + " /g /g" + scopePath + "/drivers",
		"/user.slice/user-0.slice/session-1.scope":                  "/g /g/user.slice/user-0.slice/session-1.scope",
		"/user.slice/user-1.slice/user@1.service/init.scope":        "/g /g/user.slice/user-1.slice/user@1.service/init.scope",
		"/user.slice/user-1.slice/user@1.service/shell.service":     "/g /g/user.slice/user-1.slice/user@1.service/shell.service",
		"/user.slice/user-1.slice/user@1.service/app.slice/x.scope": "/g /g/user.slice/user-1.slice/user@1.service/app.slice/x.scope",
	} {
		if got := strings.Join(bases("/g", own), " "); got != want {
			t.Errorf("%s: %s, want %s", own, got, want)
		}
	}
}

// needGroups skips a test if the user cannot create control groups. CI has them.
func needGroups(t *testing.T, err error) {
	t.Helper()
	switch {
	case err == nil:
	case os.Getenv("CI") == "":
		t.Skip(err)
	default:
		t.Fatal(err)
	}
}

// Instances are in the control group of the daemon's service. Instances of an older version stay in their group at the
// top level.
func TestGroupsOfService(t *testing.T) {
	mount, _, err := locate("/proc/self/mountinfo", "/proc/self/cgroup")
	needGroups(t, err)
	name := strings.ReplaceAll(t.TempDir(), "/", "-")
	service := filepath.Join(mount, name+".service")
	needGroups(t, os.MkdirAll(filepath.Join(service, "daemon"), 0o755))
	t.Cleanup(func() {
		for _, dir := range []string{parent, "daemon", ""} {
			if err := os.Remove(filepath.Join(service, dir)); err != nil {
				t.Error(err)
			}
		}
	})
	earlier := openFirst([]string{mount}, name)
	old := earlier.Group("old")
	if err := old.Create(Limits{}); err != nil {
		t.Fatal(err)
	}
	places := bases(mount, "/"+name+".service/daemon")
	r := openFirst(places, name)
	if want := filepath.Join(service, parent, name); r.dir != want {
		t.Fatalf("groups are at %s, want %s (%s)", r.dir, want, r)
	}
	if found := r.Group("old").At(old.ProcsFile()); !found.Exists() {
		t.Error("the group of an earlier version is gone")
	} else if err := found.Remove(t.Context()); err != nil {
		t.Error(err)
	}
	for _, dir := range []string{r.dir, filepath.Dir(r.dir)} {
		if err := os.Remove(dir); err != nil {
			t.Fatal(err)
		}
	}
	g := r.Group("web-1")
	if err := g.Create(Limits{CPU: 500, Memory: 32 << 20}); err != nil || !g.Exists() {
		t.Errorf("after the service was stopped: %v", err)
	}
	if err := g.Remove(t.Context()); err != nil {
		t.Error(err)
	}
	openFirst(places, name).Close()
	if _, err := os.Stat(earlier.dir); !os.IsNotExist(err) {
		t.Errorf("the empty group of an earlier version stays: %v", err)
	}
}

func TestLegacyBases(t *testing.T) {
	dir := t.TempDir()
	mounts, own := filepath.Join(dir, "mounts"), filepath.Join(dir, "own")
	for path, text := range map[string]string{
		mounts: "30 23 0:26 / /sys/fs/cgroup/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct\n" +
			"31 23 0:27 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n" +
			"32 23 0:28 / /sys/fs/cgroup/memory rw shared:9 - cgroup cgroup rw,memory\n",
		own: "5:memory:/system.slice/instard.service\n4:cpu,cpuacct:/\n0::/x\n",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for controller, want := range map[string]string{
		"cpu":    "/sys/fs/cgroup/cpu,cpuacct",
		"memory": "/sys/fs/cgroup/memory /sys/fs/cgroup/memory/system.slice/instard.service", "io": "",
	} {
		if got := strings.Join(legacyBases(controller, mounts, own), " "); got != want {
			t.Errorf("%s: %q, want %q", controller, got, want)
		}
	}
}

func TestLimitFiles(t *testing.T) {
	got := Limits{CPU: 250, Memory: 64 << 20}.files()
	if got["cpu.max"] != "25000 100000" || got["memory.max"] != "67108864" || got["memory.swap.max"] != "0" ||
		got["memory.oom.group"] != "1" {
		t.Errorf("files are %v", got)
	}
	if got := (Limits{CPU: 1}).files(); got["cpu.max"] != "1000 100000" || len(got) != 1 {
		t.Errorf("files are %v", got)
	}
	if got := (Limits{}).files(); len(got) != 0 {
		t.Errorf("files are %v", got)
	}
}

// Without control groups, all functions do nothing and return no error, and String has the reason.
func TestWithoutGroups(t *testing.T) {
	r := &Root{missing: controllers, reason: "not here"}
	g := r.Group("x")
	if r.Available() || r.Has("cpu") || !strings.Contains(r.Lacks("cpu"), "cpu control group: ") || g.Exists() ||
		r.String() != "no: not here" {
		t.Errorf("%+v, %s", r, r)
	}
	if err := g.Create(Limits{Memory: 1}); err != nil {
		t.Error(err)
	}
	if err := g.Remove(t.Context()); err != nil {
		t.Error(err)
	}
	if err := r.Sweep(func(string) bool { return false }); err != nil {
		t.Error(err)
	}
}

// Uses a real control group if the machine has them. Otherwise Open must return the reason.
func TestGroup(t *testing.T) {
	r := Open("test-" + filepath.Base(t.TempDir()) + "-" + time.Now().Format("150405.000000"))
	defer r.Close()
	if !r.Available() {
		if r.reason == "" || !strings.HasPrefix(r.String(), "no: ") {
			t.Errorf("there are no groups and no reason: %+v", r)
		}
		return
	}
	g := r.Group("web-1")
	for range 2 {
		if err := g.Create(Limits{CPU: 500, Memory: 32 << 20}); err != nil {
			t.Fatal(err)
		}
	}
	settings := g.Settings()
	for controller, either := range map[string][]string{
		"cpu":    {"cpu.max=50000 100000\n", "cpu.cfs_quota_us=50000\n"},
		"memory": {"memory.max=33554432\n", "memory.limit_in_bytes=33554432\n"},
	} {
		if limited := strings.Contains(settings, either[0]) ||
			strings.Contains(settings, either[1]); limited != r.Has(controller) {
			t.Errorf("settings are %q; the root says %s", settings, r)
		}
	}
	cmd := exec.Command("/bin/sh", "-c", `echo 0 >"$1"; setsid sleep 3600 & while :; do :; done`, "sh", g.ProcsFile())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "both processes are in the group and have used some time", func() bool {
		pids, err := g.Processes()
		cpu, cpuErr := g.CPU()
		return err == nil && cpuErr == nil && len(pids) == 2 && cpu > 10*time.Millisecond &&
			slices.Contains(pids, cmd.Process.Pid)
	})
	if !g.Contains(cmd.Process.Pid) || g.Contains(os.Getpid()) {
		t.Error("Contains does not tell members from others")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := g.Remove(ctx); err == nil {
		t.Error("a group with processes was removed")
	}
	if err := g.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait() // killed
	if err := g.Remove(t.Context()); err != nil || g.Exists() {
		t.Errorf("Remove: %v", err)
	}
	if pids, err := g.Processes(); err != nil || len(pids) != 0 {
		t.Errorf("a group that is gone has %v, %v", pids, err)
	}
	if err := r.Group("stale").Create(Limits{}); err != nil {
		t.Fatal(err)
	}
	if err := r.Sweep(func(id string) bool { return id != "stale" }); err != nil || r.Group("stale").Exists() {
		t.Errorf("Sweep: %v", err)
	}
}
