package volumedir_test

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fill makes a volume with what databases and people leave in one.
func fill(t *testing.T, dir string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Join(dir, "base", "empty"), 0o750))
	must(t, os.WriteFile(filepath.Join(dir, "base", "table"), []byte("rows"), 0o600))
	must(t, os.Link(filepath.Join(dir, "base", "table"), filepath.Join(dir, "linked")))
	must(t, os.Symlink("/etc/passwd", filepath.Join(dir, "out")))
	must(t, os.Symlink("nowhere", filepath.Join(dir, "broken")))
	must(t, unix.Mkfifo(filepath.Join(dir, "pipe"), 0o620))
	sparse, err := os.Create(filepath.Join(dir, "sparse"))
	must(t, err)
	_, err = sparse.WriteAt([]byte("end"), 8<<20)
	must(t, errors.Join(err, sparse.Close()))
	must(t, os.WriteFile(filepath.Join(dir, "tool"), []byte("#!"), 0o600))
	must(t, unix.Setxattr(filepath.Join(dir, "tool"), "user.origin", []byte("here"), 0))
	must(t, os.Chmod(filepath.Join(dir, "tool"), 0o555|fs.ModeSetuid))
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "unix", filepath.Join(dir, "socket"))
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	old := time.Date(2020, 1, 2, 3, 4, 5, 6, time.UTC)
	must(t, os.Chtimes(filepath.Join(dir, "tool"), old, old))
	must(t, os.Chtimes(filepath.Join(dir, "base"), old, old))
}

// tell describes everything that a copy must preserve.
func tell(t *testing.T, dir string) string {
	t.Helper()
	var out strings.Builder
	first := map[uint64]string{}
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		must(t, err)
		info, err := entry.Info()
		must(t, err)
		stat := info.Sys().(*syscall.Stat_t)
		name, _ := filepath.Rel(dir, path)
		if info.Mode().Type() == fs.ModeSocket || name == "." {
			return nil
		}
		what := ""
		switch {
		case info.Mode().IsRegular():
			data, err := os.ReadFile(path)
			must(t, err)
			value := make([]byte, 100)
			n, _ := unix.Getxattr(path, "user.origin", value)
			what = fmt.Sprintf("%d %q %q", len(data), strings.Trim(string(data), "\x00"), value[:max(n, 0)])
			if f := first[stat.Ino]; f != "" {
				what += " is " + f
			}
			first[stat.Ino] = name
			if stat.Blocks*512 > 1<<20 {
				what += " without holes"
			}
		case info.Mode().Type() == fs.ModeSymlink:
			what, err = os.Readlink(path)
			must(t, err)
		}
		fmt.Fprintln(&out, name, info.Mode(), stat.Uid, stat.Gid, info.ModTime().UnixNano(), what)
		return nil
	}))
	return out.String()
}

func snapshot() *core.VolumeSnapshot {
	return &core.VolumeSnapshot{Service: "db", Name: "r1", Volumes: []core.VolumeCopy{{Name: "data", Number: 2}}}
}

// A snapshot has the complete content of the volume. After a restore the volume has that content again, whatever
// happened to it.
func TestSnapshotAndRestore(t *testing.T) {
	dir := volumedir.Dir(t.TempDir())
	data := dir.Volume("db", "data", 2)
	must(t, os.MkdirAll(data, 0o700))
	fill(t, data)
	before := tell(t, data)
	must(t, dir.CheckSpace(data))
	for range 2 { // the second one finds the first, as after a crash
		copies, err := dir.Save(t.Context(), snapshot(), false)
		must(t, err)
		if len(copies) != 1 || copies[0].Name != "data" || copies[0].Number != 2 || copies[0].Files != 7 ||
			copies[0].Bytes == 0 {
			t.Errorf("the snapshot has %+v", copies)
		}
	}
	must(t, os.RemoveAll(filepath.Join(data, "base")))
	must(t, os.WriteFile(filepath.Join(data, "new"), nil, 0o600))
	restore := &core.VolumeRestore{Service: "db", Name: "x", Snapshot: "r1", Volumes: []string{"data"}}
	for range 2 {
		must(t, dir.Restore(t.Context(), restore, map[string]int{"data": 2}))
		if after := tell(t, data); after != before {
			t.Errorf("before:\n%s\nafter:\n%s", before, after)
		}
	}
	if left, err := os.ReadDir(filepath.Dir(data)); err != nil || len(left) != 1 {
		t.Errorf("beside the volume are %v, %v", left, err)
	}
	must(t, dir.Restore(t.Context(), restore, map[string]int{"data": 3})) // a volume that was removed comes back
	if after := tell(t, dir.Volume("db", "data", 3)); after != before {
		t.Errorf("made anew:\n%s", after)
	}
	must(t, dir.Remove("db", "r1"))
	must(t, dir.Remove("db", "r1"))
	if err := dir.CheckSnapshot("db", "r1"); !core.IsNotFound(err) {
		t.Errorf("a removed snapshot: %v", err)
	}
	if err := dir.Restore(t.Context(), restore, map[string]int{"data": 2}); err == nil || tell(t, data) != before {
		t.Errorf("without its snapshot, a restore changes something or returns no error: %v", err)
	}
}

// A snapshot goes to another machine as an archive, with all that is in it. Nothing is left of one that is cut off.
func TestArchive(t *testing.T) {
	here, there := volumedir.Dir(t.TempDir()), volumedir.Dir(t.TempDir())
	data := here.Volume("db", "data", 2)
	must(t, os.MkdirAll(data, 0o700))
	fill(t, data)
	_, err := here.Save(t.Context(), snapshot(), false)
	must(t, err)
	var archive bytes.Buffer
	must(t, here.Archive(t.Context(), "db", "r1", &archive))
	if err := there.Unpack(t.Context(), "db", "r1", bytes.NewReader(archive.Bytes()[:archive.Len()/2])); err == nil ||
		!core.IsNotFound(there.CheckSnapshot("db", "r1")) {
		t.Errorf("half an archive: %v", err)
	}
	for range 2 {
		must(t, there.Unpack(t.Context(), "db", "r1", bytes.NewReader(archive.Bytes())))
	}
	must(t, there.Restore(t.Context(),
		&core.VolumeRestore{Service: "db", Name: "x", Snapshot: "r1", Volumes: []string{"data"}}, map[string]int{"data": 1}))
	if got, want := tell(t, there.Volume("db", "data", 1)), tell(t, data); got != want {
		t.Errorf("before:\n%s\nafter:\n%s", want, got)
	}
	if err := there.Archive(t.Context(), "db", "r2", io.Discard); !core.IsNotFound(err) {
		t.Errorf("the archive of nothing: %v", err)
	}
	evil := tar.NewWriter(&archive)
	archive.Reset()
	must(t, evil.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: "out", Linkname: "/"}))
	must(t, evil.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: "out/instar-was-here", Mode: 0o600}))
	must(t, evil.Close())
	if err := there.Unpack(t.Context(), "db", "r3", &archive); err == nil || !strings.Contains(err.Error(), "escapes") {
		t.Errorf("an archive that leads out of its directory: %v", err)
	}
}

// Nothing is left of a snapshot that does not come to its end, and what a crash leaves is tidied.
func TestHalfASnapshotIsNone(t *testing.T) {
	root := t.TempDir()
	dir := volumedir.Dir(root)
	data := dir.Volume("db", "data", 2)
	must(t, os.MkdirAll(data, 0o700))
	fill(t, data)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := dir.Save(ctx, snapshot(), false); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled: %v", err)
	}
	partial := filepath.Join(root, ".snapshots", "db", ".r3")
	beside := filepath.Join(root, "db", "data", ".restore-y")
	for _, path := range []string{partial, beside} {
		must(t, os.MkdirAll(path, 0o700))
	}
	must(t, dir.DeletePartial(func(_, job string) bool { return job == "y" }))
	if _, err := os.Lstat(beside); err != nil {
		t.Errorf("a running job is deleted: %v", err)
	}
	must(t, dir.DeletePartial(func(string, string) bool { return false }))
	for _, path := range []string{filepath.Join(root, ".snapshots", "db"), filepath.Join(root, "db", "data")} {
		entries, err := os.ReadDir(path)
		must(t, err)
		if len(entries) > 1 || len(entries) == 1 && entries[0].Name() != "2" {
			t.Errorf("%s has %v", path, entries)
		}
	}
}
