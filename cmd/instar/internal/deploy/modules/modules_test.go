package modules

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func version(number int, files ...string) *Module {
	m := &Module{Name: "postgres", Version: number, files: map[string][]byte{}}
	for _, name := range files {
		m.files[name] = bytes.Repeat([]byte("a line\n"), number+1)
	}
	return m
}

func TestUpdateReplacesOnlyWhatItHasWritten(t *testing.T) {
	next := version(2, "main.hcl", "new.py")
	for name, c := range map[string]struct {
		file, text string // the user writes it first
		module     *Module
		refusal    string
	}{
		"an update":            {module: next},
		"Windows":              {"main.hcl", "\uFEFFa line\r\na line\r\n", next, ""},
		"litter":               {".DS_Store", "x", next, ""},
		"an edit":              {"old.py", "mine", next, "changes of your own in old.py"},
		"an added file":        {"key.pem", "mine", next, "changes of your own in key.pem"},
		"no sum":               {sumFile, "<<<<<<< HEAD", next, "no module.sum"},
		"an older client":      {module: version(0, "main.hcl"), refusal: "only version 0"},
		"an end in the middle": {module: version(2, "main.hcl", "no/folder"), refusal: "no such file"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "modules", "postgres")
			_, err := version(1, "main.hcl", "old.py").Write(dir)
			must(t, err)
			if c.file != "" {
				must(t, os.WriteFile(filepath.Join(dir, c.file), []byte(c.text), 0o600))
			}
			want, err := readFiles(os.DirFS(dir))
			must(t, err)

			_, err = c.module.Write(dir)
			if c.refusal == "" {
				must(t, err)
				want = maps.Clone(next.files)
				want[sumFile] = next.formatSum()
			} else if err == nil || !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("got %v, want %q", err, c.refusal)
			}

			if got, _ := readFiles(os.DirFS(dir)); !maps.EqualFunc(got, want, bytes.Equal) {
				t.Errorf("the folder has %q, want %q", got, want)
			}
			if beside, _ := os.ReadDir(filepath.Dir(dir)); len(beside) != 1 {
				t.Errorf("modules has %v", beside)
			}
		})
	}
}
