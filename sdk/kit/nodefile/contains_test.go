package nodefile_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/sdk/kit/nodefile"
)

func TestContains(t *testing.T) {
	root := t.TempDir()
	at := func(name string) string { return filepath.Join(root, name) }
	err := errors.Join(
		os.MkdirAll(at("data/inner"), 0o700), os.Mkdir(at("data2"), 0o700),
		os.Symlink(at("data/inner"), at("into")), os.Symlink(at("data2"), at("data/out")),
		os.Symlink(at("data"), at("alias")),
	)
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		dir, path      string
		byName, onDisk bool
	}{
		{"data", "data", true, true},
		{"data", "data/inner", true, true},
		{"data", "data/missing/file", true, true},
		{"data/inner", "data", false, false},
		{"data", "data2", false, false},
		{"data", "data/../data2", false, false},
		{"data", "into", false, true},
		{"data", "data/out", true, false},
		{"alias", "data/inner", false, true},
		{"missing", "missing/file", true, true},
		{"missing", "data", false, false},
	} {
		if got := nodefile.Contains(at(c.dir), root+"/"+c.path); got != c.byName {
			t.Errorf("Contains(%s, %s) is %t", c.dir, c.path, got)
		}
		if got := nodefile.ContainsOnDisk(at(c.dir), root+"/"+c.path); got != c.onDisk {
			t.Errorf("ContainsOnDisk(%s, %s) is %t", c.dir, c.path, got)
		}
	}

	if nodefile.ContainsOnDisk("", at("data")) || nodefile.ContainsOnDisk(".", "") {
		t.Error("an empty path counts as the working directory")
	}
}
