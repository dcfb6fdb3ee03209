package inmemory

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// ownMounts gives the test a mount namespace with an empty /dev/shm, and a /run that is read-only, as in some
// containers.
func ownMounts(t *testing.T) {
	t.Helper()
	runtime.LockOSThread() // the thread ends with the test
	if err := syscall.Unshare(syscall.CLONE_NEWNS); err != nil {
		t.Skipf("needs root and a mount namespace: %v", err)
	}
	check(t, syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""))
	check(t, syscall.Mount("test", "/dev/shm", "tmpfs", 0, ""))
	check(t, syscall.Mount("test", "/run", "tmpfs", syscall.MS_RDONLY, "mode=0755"))
}

// mountRun mounts /run as Debian does.
func mountRun(t *testing.T) {
	t.Helper()
	check(t, syscall.Mount("test", "/run", "tmpfs", syscall.MS_NOEXEC, "mode=0755"))
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantEmpty(t *testing.T, dirs ...string) {
	t.Helper()
	for _, dir := range dirs {
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("%s has %v, %v", dir, left, err)
		}
	}
}

var ofAlice = []File{{Data: []byte("key"), Mode: 0o400, UID: 1000, GID: 1000}}

// When a user logs out, systemd-logind deletes all files of that user in /dev/shm.
func TestFilesOfUsersAreNotInSharedMemory(t *testing.T) {
	ownMounts(t)
	mountRun(t)
	f, err := Open("/state")
	check(t, err)
	path := f.Path("a", 0)
	check(t, f.Write("a", 1000, ofAlice))
	wantEmpty(t, "/dev/shm")
	if data, err := os.ReadFile(path); err != nil || string(data) != "key" || !strings.HasPrefix(path, "/run/") {
		t.Errorf("%s has %q, %v", path, data, err)
	}
	check(t, f.Remove("a"))
	wantEmpty(t, "/run")
}

// Instances of an older version have links to their files in /dev/shm.
func TestFilesOfRunningInstancesStay(t *testing.T) {
	ownMounts(t)
	before, err := Open("/state")
	check(t, err)
	for _, id := range []string{"kept", "removed", "swept"} {
		check(t, before.Write(id, 1000, ofAlice))
	}
	path := before.Path("kept", 0)
	own, err := OpenShared("/state")
	check(t, err)
	ownPath := own.Path("new", 0)

	mountRun(t)
	f, err := Open("/state")
	check(t, err)
	check(t, f.Write("kept", 1000, ofAlice))
	check(t, f.Remove("removed"))
	check(t, f.Sweep(func(id string) bool { return id != "swept" }))
	if _, err := os.Stat(path); err != nil || f.Path("kept", 0) != path {
		t.Errorf("%s is now %s: %v", path, f.Path("kept", 0), err)
	}
	if left, err := os.ReadDir(filepath.Dir(filepath.Dir(path))); err != nil || len(left) != 1 {
		t.Errorf("files are left: %v, %v", left, err)
	}
	check(t, f.Remove("kept"))
	wantEmpty(t, "/run", "/dev/shm")
	own, err = OpenShared("/state")
	if err != nil || own.Path("new", 0) != ownPath {
		t.Errorf("the path %s has changed: %v", ownPath, err)
	}
}

// A directory of another user in /dev/shm is neither used nor removed.
func TestSharedMemoryOfOthersIsIgnored(t *testing.T) {
	ownMounts(t)
	before, err := Open("/state")
	check(t, err)
	foreign := filepath.Dir(before.Path("a", 0))
	check(t, errors.Join(os.MkdirAll(foreign, 0o755), os.Chown(filepath.Dir(foreign), 1000, 1000)))
	mountRun(t)
	f, err := Open("/state")
	check(t, err)
	check(t, f.Write("a", 1000, ofAlice))
	check(t, f.Sweep(func(string) bool { return false }))
	wantEmpty(t, foreign, "/run")
}

func TestScriptRunsAlthoughRunHasNoexec(t *testing.T) {
	ownMounts(t)
	mountRun(t)
	f, err := Open("/state")
	check(t, err)
	path := f.Path("a", 0)
	for range 2 {
		check(t, f.Write("a", -1, []File{{Data: []byte("#!/bin/sh\n"), Mode: 0o500, UID: -1}}))
		check(t, exec.CommandContext(t.Context(), path).Run())
	}
	check(t, f.Remove("a"))
	if _, err := os.Lstat(filepath.Dir(path)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the link stays: %v", err)
	}
	wantEmpty(t, "/run", "/dev/shm")
}
