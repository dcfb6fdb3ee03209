package settings

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/cmd/internal/rewrite"
	"github.com/instarhq/instar/sdk/kit/english"
)

const (
	allFile    = "all.hcl"
	votersFile = "voters.hcl"
	stampsFile = "pulled.txt" // says which file of each machine the directory has seen
)

// Node is a machine as the directory sees it.
type Node struct {
	Name    string
	IsVoter bool
	Current Settings // of its file
	Stamp   string   // changes with its file
	Known   Settings // of its file as instar cluster configure has last left it; nil: it never has
	Run     string   // identifies its last change by that command
}

// file has the node's own settings. No node has an underscore in its name.
func (n Node) file() string {
	name := n.Name + ".hcl"
	if name == allFile || name == votersFile {
		return "node_" + name
	}
	return name
}

// Directory has the settings of a cluster. Its changes stay in memory until Save.
type Directory struct {
	Path        string
	read, texts map[string][]byte // by file: on the disk, and now
	files       map[string]Settings
	pinned      []string // the blocks that Pin has written, which the user cannot see yet
}

// Open reads a directory. One that does not exist is empty.
func Open(path string) (*Directory, error) {
	d := &Directory{Path: path, read: map[string][]byte{}, texts: map[string][]byte{}, files: map[string]Settings{}}
	entries, err := os.ReadDir(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	var problems error
	for _, entry := range entries {
		name := entry.Name()
		isSettings := strings.EqualFold(filepath.Ext(name), ".hcl") && name[0] != '.'
		if !isSettings && name != stampsFile {
			continue
		}

		d.read[name], err = os.ReadFile(filepath.Join(path, name))
		if err != nil {
			return nil, err
		}
		problems = errors.Join(problems, d.set(name, d.read[name]))
	}
	return d, problems
}

// IsDirectory reports whether an argument names a directory of settings. Any other folder may have the name of a
// machine by chance.
func IsDirectory(argument string) bool {
	exists := func(name string) bool {
		_, err := os.Stat(argument + "/" + name)
		return argument != "" && err == nil
	}
	if strings.Contains(argument, "/") {
		return exists(".")
	}
	return slices.ContainsFunc([]string{allFile, votersFile, stampsFile}, exists)
}

func (d *Directory) set(name string, text []byte) (err error) {
	d.texts[name] = text
	if name != stampsFile {
		d.files[name], err = parse(filepath.Join(d.Path, name), text, scopeOf(d.Path))
	}
	return err
}

// IsEmpty reports whether the directory has no file with settings.
func (d *Directory) IsEmpty() bool { return len(d.files) == 0 }

// Fingerprint is the same for directories with the same files.
func (d *Directory) Fingerprint() string {
	hash := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(d.files)) {
		fmt.Fprintf(hash, "%q %q", name, d.texts[name])
	}
	return fmt.Sprintf("%.4x", hash.Sum(nil))
}

// CheckNodes refuses files that no node would get.
func (d *Directory) CheckNodes(nodes []string) (problems error) {
	known := []string{allFile, votersFile}
	for _, name := range nodes {
		known = append(known, Node{Name: name}.file())
	}

	for _, name := range slices.Sorted(maps.Keys(d.files)) {
		if !slices.Contains(known, name) {
			problems = errors.Join(problems, Place{filepath.Join(d.Path, name), 1}.Errorf(
				"the cluster has no node for this file; delete it, or name it %s", english.Or(known)))
		}
	}
	return problems
}

// shared returns what a node gets without its own file.
func (d *Directory) shared(n Node) Settings {
	all := Settings{}.overlay(d.files[allFile])
	if n.IsVoter {
		return all.overlay(d.files[votersFile])
	}
	return all
}

// For returns the configuration of a node.
func (d *Directory) For(n Node) (Settings, error) {
	all := d.shared(n).overlay(d.files[n.file()])
	for i, s := range all {
		if len(s.Blocks) > 0 && slices.Contains(d.pinned, s.Blocks[0]) {
			all[i].Place = Place{File: "-driver"}
		}
	}
	return resolve(all, n)
}

// resolve fills in the values that stay on the machine.
func resolve(all Settings, n Node) (_ Settings, problems error) {
	for i, s := range all {
		if s.text != onMachine {
			continue
		}

		own := n.Current.find(s.key())
		if own == nil {
			problems = errors.Join(problems, s.Errorf(`%s has no value for %s; give one, for example with env("NAME")`,
				n.Name, s.Path()))
			continue
		}
		all[i] = *own
		all[i].Place = s.Place
	}
	return all, problems
}

// PlaceOf returns the line that causes a change of a node. For something that no file names any more, that is the first
// line of all.hcl.
func (d *Directory) PlaceOf(n Node, c Change) Place {
	if c.After != nil {
		return c.After.Place
	}

	block := Setting{Blocks: c.Before.Blocks}
	for _, name := range []string{n.file(), votersFile, allFile} {
		if s := cmp.Or(d.files[name].find(c.Before.key()), d.files[name].find(block.key())); s != nil {
			return s.Place
		}
	}
	return Place{filepath.Join(d.Path, allFile), 1}
}

// Unsaved returns the paths that Save would write, and whether that would replace settings.
func (d *Directory) Unsaved() (paths []string, replaces bool) {
	paths = []string{}
	for _, name := range slices.Sorted(maps.Keys(d.texts)) {
		if !bytes.Equal(d.texts[name], d.read[name]) {
			paths = append(paths, filepath.Join(d.Path, name))
			replaces = replaces || name != stampsFile && len(d.read[name]) > 0
		}
	}
	return paths, replaces
}

// Save writes the changed files, unless they were edited meanwhile.
func (d *Directory) Save() error {
	if err := os.MkdirAll(d.Path, 0o755); err != nil {
		return err
	}

	paths, _ := d.Unsaved()
	for _, path := range paths {
		name := filepath.Base(path)
		if now, err := os.ReadFile(path); err == nil && !bytes.Equal(now, d.read[name]) {
			return fmt.Errorf("%s was edited while this command ran, so it is not replaced; repeat the command", path)
		}

		if err := rewrite.File(path, d.texts[name], 0o644); err != nil {
			return err
		}
		d.read[name] = d.texts[name]
	}
	return nil
}
