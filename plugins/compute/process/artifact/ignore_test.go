package artifact_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/plugins/compute/process/artifact"
	"github.com/instarhq/instar/sdk"
)

// Files that .instarignore lists are not part of an artifact, and neither is .instarignore itself. The digest covers
// only the other files.
func TestIgnoredFiles(t *testing.T) {
	const rules = "# not for servers\r\n.git\n**/__pycache__\n*.log\n!keep.log\n/instar.hcl\n.venv/\n"
	s, _ := open(t)
	plain, dir := sample(t), sample(t)
	write(t, filepath.Join(plain, "keep.log"), "x", 0o644)
	write(t, filepath.Join(dir, "keep.log"), "x", 0o644)
	write(t, filepath.Join(dir, ".instarignore"), rules, 0o644)
	for _, name := range []string{".git/objects/1", "etc/__pycache__/a.pyc", "app.log", "instar.hcl", ".venv/lib/a.py"} {
		write(t, filepath.Join(dir, name), name, 0o600)
	}
	if err := os.Symlink("/usr/bin/python3", filepath.Join(dir, ".venv", "python")); err != nil {
		t.Fatal(err)
	}
	if got, want := ingest(t, s, dir), ingest(t, s, plain); got != want {
		t.Errorf("the digest is %s, and without the ignored files %s", got, want)
	}
}

func TestBadIgnoreFile(t *testing.T) {
	s, _ := open(t)
	for name, prepare := range map[string]func(path string) error{
		"pattern":   func(path string) error { return os.WriteFile(path, []byte("a[\n"), 0o600) },
		"size":      func(path string) error { return os.WriteFile(path, make([]byte, 1<<20+1), 0o600) },
		"directory": func(path string) error { return os.Mkdir(path, 0o700) },
		"link":      func(path string) error { return os.Symlink("/etc/hostname", path) },
	} {
		path := filepath.Join(t.TempDir(), ".instarignore")
		if err := prepare(path); err != nil {
			t.Fatal(err)
		}
		_, err := s.Ingest(t.Context(), artifact.Ref{Source: filepath.Dir(path)}, nil)
		if sdk.CodeOf(err) != sdk.CodeInvalidConfig || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A pattern with ! keeps files in an ignored directory.
func TestExceptionsInIgnoredDirectories(t *testing.T) {
	s, _ := open(t)
	dir := t.TempDir()
	write(t, filepath.Join(dir, ".instarignore"), "lang\nvendor\ncache\n!lang/*/en.json\n!vendor/**/LICENSE\n", 0o644)
	kept := map[string]bool{
		"lang/core/en.json": true, "lang/core/de.json": false, "vendor/a/b/LICENSE": true, "vendor/a/x": false,
		"cache/en.json": false,
	}
	for name := range kept {
		write(t, filepath.Join(dir, name), name, 0o644)
	}
	tree := unpack(t, s, ingest(t, s, dir))
	for name, want := range kept {
		if _, err := os.Stat(filepath.Join(tree.Dir, name)); (err == nil) != want {
			t.Errorf("%s: %v; want that it is kept: %t", name, err, want)
		}
	}
}

// Packages of distributions have several links to /etc and /var. One refusal names them all.
func TestAllLinksOutsideAreNamed(t *testing.T) {
	s, _ := open(t)
	dir := t.TempDir()
	write(t, filepath.Join(dir, "lib/index.php"), "x", 0o644)
	for name, target := range map[string]string{
		"config": "/etc/wiki", "lib/inside": "../lib/index.php", "lib/jquery": "../../javascript", "up": "..",
	} {
		if err := os.Symlink(target, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	_, err := s.Ingest(t.Context(), artifact.Ref{Source: dir}, nil)
	const want = `but "config" links to "/etc/wiki", "lib/jquery" links to "../../javascript", "up" links to "..";`
	if sdk.CodeOf(err) != sdk.CodeInvalidConfig || !strings.Contains(err.Error(), want) {
		t.Errorf("%v; want %s", err, want)
	}
}
