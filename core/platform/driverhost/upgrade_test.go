package driverhost_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

func TestChangedBinaryTakesOver(t *testing.T) {
	t.Parallel()
	cfg := config(t, install(t, "instar-compute-good"))
	h := start(t, cfg)
	open(t, h, good("one"))
	healthy(t, h)
	old := pid(t, cfg)
	watching := make(chan error, 1)
	go func() {
		watching <- compute(t, h).Watch(t.Context(), func(sdk.Instance) error { return nil })
	}()

	installAs(t, cfg.PluginDirs[0], "instar-compute-good", "changed")
	binary := filepath.Join(cfg.PluginDirs[0], "instar-compute-good")
	// Without an entry in the lock file, the checks have no effect.
	deadline := time.After(time.Second)
	for waiting := true; waiting; {
		select {
		case err := <-watching:
			t.Fatalf("the old process was replaced by a binary that is not locked: %v", err)
		case <-deadline:
			waiting = false
		}
	}
	if _, err := lockfile.Open(cfg.LockFile).Lock(binary); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "another process", func() bool { return pid(t, cfg) != old })
	if err := <-watching; sdk.CodeOf(err) != sdk.CodeUnavailable {
		t.Errorf("the stream to the old process ended with %v", err)
	}
	waittest.Until(t, "the old process gone", func() bool { return syscall.Kill(old, 0) != nil })
	healthy(t, h)
	create(t, compute(t, h), "web-1")
	lines := configurations(t, cfg.StateDir)
	if want := fmt.Sprintf("%d one", pid(t, cfg)); lines[len(lines)-1] != want {
		t.Errorf("configured %q, want %q at the end", lines, want)
	}
}

func TestDaemonThatDiesInAnUpgrade(t *testing.T) {
	t.Parallel()
	cfg := config(t, install(t, "instar-compute-good"))
	h, err := driverhost.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	open(t, h, good("one"))
	if err := h.Close(); err != nil {
		t.Fatal(err)
	}
	old := pid(t, cfg)
	record := filepath.Join(cfg.StateDir, "targets", "compute_good_local", "process.json")
	saved, err := os.ReadFile(record)
	if err != nil {
		t.Fatal(err)
	}

	// A daemon crashed before it wrote the record, so the old process can be found only by its launch directory.
	if err := os.Remove(record); err != nil {
		t.Fatal(err)
	}
	h, err = driverhost.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	open(t, h, good("two"))
	if err := h.Close(); err != nil {
		t.Fatal(err)
	}
	fresh := pid(t, cfg)
	if fresh == old || gone(old) == false {
		t.Errorf("process %d was left behind, the new one is %d", old, fresh)
	}

	// After a crash with both processes in the record, the next daemon uses the new one. The dead one has no effect.
	current, err := os.ReadFile(record)
	if err != nil {
		t.Fatal(err)
	}
	_, next, ok := strings.Cut(string(saved), `"current"`)
	if !ok {
		t.Fatalf("no current process in %s", saved)
	}
	both := strings.Replace(string(current), "\n}\n", ",\n\"next\""+next, 1)
	if err := os.WriteFile(record, []byte(both), 0o600); err != nil {
		t.Fatal(err)
	}
	h = start(t, cfg)
	open(t, h, good("three"))
	if got := pid(t, cfg); got != fresh {
		t.Errorf("process %d, want the surviving %d", got, fresh)
	}
}

func gone(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err != nil || strings.Contains(string(stat), ") Z ")
}

func TestReusedPIDIsNotAttachedTo(t *testing.T) {
	t.Parallel()
	cfg := config(t, install(t, "instar-compute-good"))
	h, err := driverhost.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	open(t, h, good("one"))
	old := pid(t, cfg)
	if err := h.Close(); err != nil {
		t.Fatal(err)
	}
	// The record has the pid of this test process, but another start time.
	record := filepath.Join(cfg.StateDir, "targets", "compute_good_local", "process.json")
	data, err := os.ReadFile(record)
	if err != nil {
		t.Fatal(err)
	}
	data = []byte(strings.Replace(string(data), fmt.Sprintf(`"pid": %d`, old), fmt.Sprintf(`"pid": %d`, os.Getpid()), 1))
	if err := os.WriteFile(record, data, 0o600); err != nil {
		t.Fatal(err)
	}
	h = start(t, cfg)
	open(t, h, good("two"))
	if now := pid(t, cfg); now == os.Getpid() || now == old {
		t.Errorf("attached to process %d", now)
	}
}

// I9: a daemon that stops while it attaches to a driver leaves the driver running.
func TestI9StopWhileAttaching(t *testing.T) {
	t.Parallel()
	cfg := config(t, install(t, "instar-compute-good"))
	h := start(t, cfg)
	open(t, h, good("one"))
	old := pid(t, cfg)
	if err := h.Close(); err != nil {
		t.Fatal(err)
	}
	kill(t, old, syscall.SIGSTOP)
	h = start(t, cfg)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := h.Open(ctx, good("one")); err == nil {
		t.Fatal("attached to a stopped process")
	}
	if err := h.Close(); err != nil {
		t.Fatal(err)
	}
	if gone(old) {
		t.Fatal("the daemon has ended the driver")
	}
	kill(t, old, syscall.SIGCONT)
	open(t, start(t, cfg), good("one"))
	if now := pid(t, cfg); now != old {
		t.Errorf("the driver is process %d, and was %d", now, old)
	}
}

func TestLongDataDirectory(t *testing.T) {
	t.Parallel()
	cfg := config(t, install(t, "instar-compute-good"))
	cfg.StateDir = filepath.Join(t.TempDir(), strings.Repeat("long/", 30))
	for range 2 { // the second time, the path of the socket directory is read from its file
		h, err := driverhost.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		open(t, h, good("one"))
		if err := h.Close(); err != nil {
			t.Fatal(err)
		}
	}
	sockets, err := os.ReadFile(filepath.Join(cfg.StateDir, "sockets"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(strings.TrimSpace(string(sockets))) })
	h := start(t, cfg)
	open(t, h, good("one"))
	if lines := configurations(t, cfg.StateDir); len(lines) != 3 || len(slicesCompactPID(lines)) != 1 {
		t.Errorf("configured %q, want three times one process", lines)
	}
}

func slicesCompactPID(lines []string) map[string]bool {
	pids := map[string]bool{}
	for _, l := range lines {
		pid, _, _ := strings.Cut(l, " ")
		pids[pid] = true
	}
	return pids
}

// The description of a driver comes from its process, whatever binary is on disk. If a binary is not accepted, the
// status has the command that accepts it.
func TestDriversFollowWhatRuns(t *testing.T) {
	t.Parallel()
	cfg := config(t, install(t, "instar-compute-good", "instar-metrics-good"))
	log := &lockedBuffer{}
	cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: log})
	h := start(t, cfg)
	if _, problems := h.Discover(t.Context()); len(problems) > 0 {
		t.Fatal(problems)
	}
	open(t, h, good("one"))
	digests := func() (all []string) {
		for _, d := range h.Drivers() {
			if d.Node != "n1" || filepath.Dir(d.Path) != cfg.PluginDirs[0] || d.Version == "" {
				t.Errorf("a driver without its origin: %+v", d)
			}
			all = append(all, string(d.Kind)+" "+d.SHA256)
		}
		return all
	}
	before := digests()
	if len(before) != 2 || !strings.HasPrefix(before[0], "compute ") || !strings.HasPrefix(before[1], "metrics ") {
		t.Fatalf("drivers: %v", before)
	}

	installAs(t, cfg.PluginDirs[0], "instar-compute-good", "changed")
	binary := filepath.Join(cfg.PluginDirs[0], "instar-compute-good")
	want := fmt.Sprintf("instard lock -data-dir %s %s", filepath.Dir(cfg.LockFile), binary)
	waittest.Until(t, "a line with a hint", func() bool { return strings.Contains(log.String(), want) })
	if _, problems := h.Discover(t.Context()); len(problems) != 1 {
		t.Errorf("problems with the changed binary: %v", problems)
	}
	if got := digests(); !slices.Equal(got, before) {
		t.Errorf("a binary that may not run is published: %v, want %v", got, before)
	}

	news := h.Changed()
	digest, err := lockfile.Open(cfg.LockFile).Lock(binary)
	if err != nil {
		t.Fatal(err)
	}
	deadline := time.After(patience)
	for after := "compute " + strings.TrimPrefix(string(digest), "sha256:"); digests()[0] != after; {
		select {
		case <-news:
		case <-deadline:
			t.Fatalf("after the upgrade the drivers are %v, want %s", digests(), after)
		}
	}
	if got := digests(); got[1] != before[1] {
		t.Errorf("the other driver became %v", got)
	}
}

// A driver that is installed after the start of the daemon works immediately, without waiting for the next attempt.
func TestDriverThatComesLater(t *testing.T) {
	t.Parallel()
	cfg := config(t, t.TempDir()).Resigned()
	h := start(t, cfg)
	if err := h.Open(t.Context(), good("one")); core.CodeOf(err) != core.CodeNotFound {
		t.Fatalf("open without a driver: %v", err)
	}
	installAs(t, cfg.PluginDirs[0], "instar-compute-good", "good")
	healthy(t, h)
}
