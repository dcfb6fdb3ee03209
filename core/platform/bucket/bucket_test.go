package bucket_test

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/bucket"
)

func TestAddresses(t *testing.T) {
	for _, bad := range []string{
		"", "backups", "ftp://x", "s3://key:secret@bucket", "file://host/dir", "gs://bucket", "s3://", "s3://bucket/dir",
	} {
		err := bucket.CheckAddress(bad)
		if core.CodeOf(err) != core.CodeInvalid {
			t.Errorf("%q: %v", bad, err)
		}
		if err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: the error shows the password: %v", bad, err)
		}
	}
	for _, good := range []string{"/backups", "file:///backups", "s3://bucket?region=eu-1&prefix=a/"} {
		if err := bucket.CheckAddress(good); err != nil {
			t.Errorf("%q: %v", good, err)
		}
	}
}

// whileReading is an empty file that calls a function when it is read.
type whileReading func()

func (f whileReading) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

// A snapshot has every secret of the cluster. So it is private, whatever the umask of the daemon is.
func TestSnapshotsAreForTheirOwnerAlone(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "backup")
	place, err := bucket.Open(t.Context(), dir, bucket.Patience)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = place.Close() }() // it has no buffered data
	path := filepath.Join(dir, "main-g1-s1-20260110T000000Z.instar")
	mode := func(path string) fs.FileMode {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		return info.Mode().Perm()
	}
	err = place.Put(t.Context(), filepath.Base(path), int64(len("secret")),
		io.MultiReader(strings.NewReader("secret"), whileReading(func() {
			unfinished, err := filepath.Glob(filepath.Join(dir, ".*"))
			if err != nil || len(unfinished) != 1 || mode(unfinished[0]) != 0o600 {
				t.Errorf("while it is written: %v, %v", unfinished, err)
			}
		})))
	if err != nil {
		t.Fatal(err)
	}
	if mode(path) != 0o600 || mode(dir) != 0o700 {
		t.Errorf("the file has mode %o, its directory %o", mode(path), mode(dir))
	}
}

// The same failure always has the same text, because schedules and streams record a failure only when its text changes.
func TestDirectoryFailsInTheSameWords(t *testing.T) {
	dir := t.TempDir()
	place, err := bucket.Open(t.Context(), dir, bucket.Patience)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = place.Close() }()
	if err := os.Mkdir(filepath.Join(dir, "taken"), 0o700); err != nil { // now no file can have this name
		t.Fatal(err)
	}
	first := place.PutRetained(t.Context(), "taken", "", []byte("x"), time.Time{})
	second := place.PutRetained(t.Context(), "taken", "", []byte("x"), time.Time{})
	if first == nil || second == nil || first.Error() != second.Error() {
		t.Errorf("first %v\nthen %v", first, second)
	}
}
