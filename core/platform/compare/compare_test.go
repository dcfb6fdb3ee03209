package compare_test

import (
	"context"
	"errors"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core/platform/compare"
	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

var must = volumedirtest.Must

func newTree(t *testing.T) *volumedirtest.Tree {
	dir := volumedirtest.TempDir(t)
	must(t, os.Chmod(dir, 0o700))
	return volumedirtest.NewTree(t, dir)
}

// differences compares a tree behind a connection with a local one. It also returns the bytes read from the first.
func differences(t *testing.T, original, copied compare.Tree) (found map[string]string, read int64) {
	t.Helper()
	near, far := net.Pipe()
	go func() { _, _ = compare.Serve(t.Context(), far, original), far.Close() }()

	found = map[string]string{}
	remote := compare.Remote(near, copied.Scope, func(bytes int64) { read += bytes })
	must(t, compare.Trees(t.Context(), remote, []compare.Listing{copied.List}, func(row compare.Row) {
		how := compare.Difference(&row.Original, &row.Copies[0])
		if how != "" || row.Original.Link != row.Copies[0].Link {
			found[row.Original.Path] = how
		}
	}))
	return found, read
}

// settle waits until a further change would give each file another ctime.
func settle(t *testing.T) {
	written := time.Now()
	waittest.Until(t, "the clock has ticked", func() bool { return time.Since(written) > 30*time.Millisecond })
}

func TestEachChangeIsFoundDespiteKeptHashes(t *testing.T) {
	for name, change := range volumedirtest.Cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tree := newTree(t)
			original := compare.Tree{Dir: tree.Dir, Sums: &compare.Sums{}}
			copied := compare.Tree{Dir: newTree(t).Dir, Sums: &compare.Sums{}}
			settle(t)
			if found, _ := differences(t, original, copied); len(found) > 0 {
				t.Fatalf("equal trees differ: %q", found)
			}

			change(tree)
			found, read := differences(t, original, copied)
			isEqual := name == "nothing" || name == "owners" && os.Geteuid() != 0
			if isEqual != (len(found) == 0) {
				t.Errorf("found %q", found)
			}
			if name == "nothing" && read != 8192 {
				t.Errorf("%d bytes were read again; want only the mapped file", read)
			}
		})
	}
}

func TestDifferencesAreNamed(t *testing.T) {
	original, copied := newTree(t), newTree(t)
	original.Write("blue.txt", "sorts between a directory and its files")
	copied.Write("blue/extra", "")
	copied.Write("one", "1112")
	must(t, os.Chmod(copied.Path("two"), 0o600))

	want := map[string]string{
		"blue.txt": "is missing", "blue/extra": "is not in the volume", "one": "has other content",
		"two": "has mode 0600 instead of 0640",
	}
	found, _ := differences(t, compare.Tree{Dir: original.Dir}, compare.Tree{Dir: copied.Dir})
	if !maps.Equal(found, want) {
		t.Errorf("got %q, want %q", found, want)
	}
}

func TestHolesAndFurtherNamesAreNotRead(t *testing.T) {
	original, copied := &volumedirtest.Tree{T: t, Dir: t.TempDir()}, &volumedirtest.Tree{T: t, Dir: t.TempDir()}
	for tree, zeros := range map[*volumedirtest.Tree]int{original: 0, copied: 3<<20 + 5} {
		tree.Write("sparse", "data"+string(make([]byte, zeros)))
		f, err := os.OpenFile(tree.Path("sparse"), os.O_WRONLY, 0)
		must(t, err)
		_, err = f.WriteAt([]byte("end"), 1<<36+7)
		must(t, errors.Join(err, f.Close()))
		for _, name := range []string{"a", "b", "c"} {
			must(t, os.Link(tree.Path("sparse"), tree.Path(name)))
		}
	}

	found, read := differences(t, compare.Tree{Dir: original.Dir}, compare.Tree{Dir: copied.Dir})
	if len(found) > 0 || read > 2*compare.MaxRead {
		t.Errorf("found %q in %d bytes", found, read)
	}
}

func TestPathBeyondTheLimitOfLinux(t *testing.T) {
	deep := strings.Repeat(strings.Repeat("d", 250)+"/", 20)
	var trees []compare.Tree
	for _, content := range []string{"a", "b"} {
		root, err := os.OpenRoot(t.TempDir())
		must(t, err)
		must(t, root.MkdirAll(deep, 0o700))
		must(t, errors.Join(root.WriteFile(deep+"file", []byte(content), 0o600), root.Close()))
		trees = append(trees, compare.Tree{Dir: root.Name()})
	}

	if found, _ := differences(t, trees[0], trees[1]); len(found) != 1 || found[deep+"file"] != "has other content" {
		t.Errorf("found %q", found)
	}
}

func TestScopeStaysInTheTree(t *testing.T) {
	tree := newTree(t)
	must(t, os.Symlink("../green", tree.Path("blue/link")))
	scope := compare.Scope{Only: []string{"../one", "link/sub", "sub/version", tree.Path("one")}}

	var listed []string
	must(t, compare.Tree{Dir: tree.Path("blue"), Scope: scope}.List(t.Context(), func(e compare.Entry) error {
		listed = append(listed, e.Path)
		return nil
	}))
	if want := []string{"", "link", "sub", "sub/version"}; !slices.Equal(listed, want) {
		t.Errorf("got %q, want %q", listed, want)
	}
}

func TestWhatWasNotReadIsNotMissing(t *testing.T) {
	copies := []compare.Listing{compare.Tree{Dir: newTree(t).Dir}.List}
	visit := func(row compare.Row) {
		if row.Original.Failure == "" {
			t.Errorf("%q counts as missing", row.Original.Path)
		}
	}

	must(t, compare.Trees(t.Context(), compare.Tree{Dir: t.TempDir() + "/lost"}.List, copies, visit))
	broken := func(context.Context, func(compare.Entry) error) error { return net.ErrClosed }
	if err := compare.Trees(t.Context(), broken, copies, visit); !errors.Is(err, net.ErrClosed) {
		t.Errorf("got %v", err)
	}
}
