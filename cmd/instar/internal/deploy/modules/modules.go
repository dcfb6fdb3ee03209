// Package modules has the modules that come with the client, and writes them into the folders of users.
package modules

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/english"
)

//go:embed all:postgres all:pool
var embedded embed.FS

// versions has the version of each module. Any change after a release needs a higher one.
var versions = map[string]int{"postgres": 2, "pool": 1}

// sumFile has the name and the version of a module in its first line, and then the digests of its files.
const sumFile = "module.sum"

// litter is what programs leave in a folder. It is no edit.
var litter = []string{"__pycache__", ".DS_Store"}

// Module is one version of a module.
type Module struct {
	Name    string
	Version int
	files   map[string][]byte
}

// Find returns a module of this client.
func Find(name string) (*Module, error) {
	version, exists := versions[name]
	if !exists {
		return nil, core.Errorf(core.CodeNotFound, "instar has no module %q, only %s", name,
			english.And(slices.Sorted(maps.Keys(versions))))
	}

	folder, err := fs.Sub(embedded, name)
	if err != nil {
		return nil, err
	}
	files, err := readFiles(folder)
	return &Module{Name: name, Version: version, files: files}, err
}

// readFiles reads a folder. A directory in it counts as an empty file.
func readFiles(folder fs.FS) (map[string][]byte, error) {
	entries, err := fs.ReadDir(folder, ".")
	if err != nil {
		return nil, err
	}

	files := map[string][]byte{}
	for _, entry := range entries {
		switch name := entry.Name(); {
		case slices.Contains(litter, name):
		case entry.IsDir():
			files[name] = nil
		default:
			files[name], err = fs.ReadFile(folder, name)
		}
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}

// plain undoes what Git and editors do to a text on Windows.
func plain(text []byte) []byte {
	return bytes.ReplaceAll(bytes.TrimPrefix(text, []byte("\uFEFF")), []byte("\r\n"), []byte("\n"))
}

func digest(text []byte) string { return fmt.Sprintf("%x", sha256.Sum256(plain(text))) }

// sum is the content of a sumFile.
type sum struct {
	name    string // empty: the file is missing or damaged
	version int
	digests map[string]string
}

func parseSum(text []byte) sum {
	s := sum{digests: map[string]string{}}
	head, rest, _ := strings.Cut(string(plain(text)), "\n")
	if _, err := fmt.Sscanf(head, "%s %d", &s.name, &s.version); err != nil {
		return sum{}
	}
	for line := range strings.Lines(rest) {
		if fields := strings.Fields(line); len(fields) == 2 {
			s.digests[fields[1]] = fields[0]
		}
	}
	return s
}

func (m *Module) formatSum() []byte {
	text := fmt.Appendf(nil, "%s %d\n", m.Name, m.Version)
	for _, name := range slices.Sorted(maps.Keys(m.files)) {
		text = fmt.Appendf(text, "%s  %s\n", digest(m.files[name]), name)
	}
	return text
}

// Write writes the module into a folder, and returns the version that was there; 0: none. It refuses to replace
// anything but unchanged files of this module in the same or an older version.
func (m *Module) Write(dir string) (previous int, err error) {
	found, err := readFiles(os.DirFS(dir))
	if _, absent := os.Lstat(dir); err != nil && !errors.Is(absent, fs.ErrNotExist) {
		return 0, fmt.Errorf("reading %s: %w", dir, err)
	}
	if err := m.checkReplaceable(dir, found); err != nil {
		return 0, err
	}

	previous = parseSum(found[sumFile]).version
	files := maps.Clone(m.files)
	files[sumFile] = m.formatSum()
	if maps.EqualFunc(found, files, bytes.Equal) {
		return previous, nil
	}
	return previous, replace(dir, files)
}

func (m *Module) checkReplaceable(dir string, found map[string][]byte) error {
	s := parseSum(found[sumFile])
	switch {
	case len(found) == 0:
		return nil
	case s.name != m.Name:
		return core.Errorf(core.CodeConflict, "%s has files, but no %s of the module %s", dir, sumFile, m.Name).
			WithHint("name a new folder: instar module get %s DIR", m.Name)
	case s.version > m.Version:
		return core.Errorf(core.CodeConflict, "%s has version %d of the module %s, and this client only version %d",
			dir, s.version, m.Name, m.Version).WithHint("keep the folder, or use a newer client")
	}

	var edited []string
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if name != sumFile && s.digests[name] != digest(found[name]) {
			edited = append(edited, name)
		}
	}
	if len(edited) > 0 {
		return core.Errorf(core.CodeConflict, "%s has changes of your own in %s", dir, english.And(edited)).
			WithHint("move them into the module block, delete these files, and repeat the command")
	}
	return nil
}

// replace swaps a whole folder. If the client is killed, the folder is the old one, the new one, or missing.
func replace(dir string, files map[string][]byte) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	if target, err := filepath.EvalSymlinks(dir); err == nil {
		dir = target
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}

	work, err := os.MkdirTemp(filepath.Dir(dir), ".module-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(work) }() // declarations ignore a hidden folder

	next := filepath.Join(work, "new")
	if err := os.Mkdir(next, 0o755); err != nil {
		return err
	}
	for name, data := range files {
		if err := durable.WriteFile(filepath.Join(next, name), data, 0o644); err != nil {
			return err
		}
	}

	if err := os.Rename(dir, filepath.Join(work, "old")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.Rename(next, dir)
}

// Updates returns a sentence for each module among some declaration files of which this client has a newer version.
func Updates(files []string) (sentences []string) {
	dirs := map[string]bool{}
	for _, file := range files {
		dirs[filepath.Dir(file)] = true
	}

	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		path := filepath.Join(dir, sumFile)
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
			continue
		}

		text, _ := os.ReadFile(path) // without it there is nothing to say
		if s := parseSum(text); s.version < versions[s.name] {
			sentences = append(sentences, fmt.Sprintf("the module %s has version %d. For version %d, run: "+
				"instar module get %[1]s %[4]q", s.name, s.version, versions[s.name], dir))
		}
	}
	return sentences
}
