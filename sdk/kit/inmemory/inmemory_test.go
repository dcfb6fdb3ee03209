package inmemory

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func open(t *testing.T, state string) *Folder {
	t.Helper()
	f, err := Open(state)
	if err != nil {
		t.Skipf("no file system in memory: %v", err)
	}
	t.Cleanup(func() {
		if err := f.Sweep(func(string) bool { return false }); err != nil {
			t.Error(err)
		}
	})
	return f
}

func TestFilesAreForTheirReader(t *testing.T) {
	state := t.TempDir()
	f := open(t, state)
	for _, text := range []string{"first", "second"} { // the second call replaces what the first has made
		if err := f.Write("a", -1, []File{{Data: []byte(text), Mode: 0o444, UID: -1}}); err != nil {
			t.Fatal(err)
		}
	}
	if data, err := os.ReadFile(f.Path("a", 0)); err != nil || string(data) != "second" {
		t.Errorf("%q, %v", data, err)
	}
	if info, err := os.Stat(filepath.Dir(f.Path("a", 0))); err != nil || info.Mode().Perm() != 0o500 {
		t.Errorf("others can enter: %v, %v", info.Mode(), err)
	}
	again := open(t, state)
	if err := again.Sweep(func(id string) bool { return id == "a" }); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(f.Path("a", 0)); err != nil {
		t.Errorf("a used folder is gone: %v", err)
	}
	if err := errors.Join(again.Remove("a"), again.Remove("never there")); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(string(f.dir)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the empty folder stays: %v", err)
	}
}

// If another user has created the folder before, that user could read and replace the files.
func TestFolderOfOthersIsRefused(t *testing.T) {
	state := t.TempDir()
	f, err := OpenShared(state)
	if err != nil {
		t.Skipf("no file system in memory: %v", err)
	}
	if err := os.Symlink(t.TempDir(), string(f.dir)); err != nil {
		t.Fatal(err)
	}
	defer os.Remove(string(f.dir)) //nolint:errcheck // the link
	if _, err := OpenShared(state); err == nil {
		t.Error("a foreign link is used as the folder")
	}
	if err := f.Write("a", -1, []File{{Data: []byte("x"), Mode: 0o400, UID: -1}}); err == nil {
		t.Error("a file was written through the link")
	}
}
