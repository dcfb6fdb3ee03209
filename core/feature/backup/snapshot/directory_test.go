package snapshot_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/bucket"
)

func TestDirectoryBehindALink(t *testing.T) {
	t.Parallel()
	const own, other = "main-g1-s1-20260110T000000Z.instar", "old/test-g1-s1-20260109T000000Z.instar"
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "backup")
	if err := errors.Join(os.Symlink(dir, link), os.Mkdir(filepath.Join(dir, "old"), 0o700)); err != nil {
		t.Fatal(err)
	}
	place, err := bucket.Open(t.Context(), link, bucket.Patience)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{own, other, "main-notes.txt"} {
		if err := place.Put(t.Context(), name, 4, strings.NewReader("data")); err != nil {
			t.Fatal(err)
		}
	}
	for cluster, want := range map[string][]string{"main": {own}, "": {own, other}, "test": nil} {
		files, err := newFixture(t).repository.List(t.Context(), link, cluster)
		isSame := func(f core.SnapshotFile, name string) bool { return f.Name == name && f.Bytes == 4 }
		if err != nil || !slices.EqualFunc(files, want, isSame) {
			t.Errorf("cluster %q has %v, %v; want %v", cluster, files, err, want)
		}
	}
	if err := errors.Join(place.Delete(t.Context(), own), place.Delete(t.Context(), own)); err != nil {
		t.Errorf("deleting twice: %v", err)
	}
	for _, name := range []string{own, "old"} {
		if _, err := place.Get(t.Context(), name); core.CodeOf(err) != core.CodeNotFound {
			t.Errorf("reading %s: %v", name, err)
		}
	}
}
