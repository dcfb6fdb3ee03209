package build

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/plugins/compute/process/pack"
	"github.com/instarhq/instar/sdk/kit/english"
)

// folder is a context of a build.
type folder struct {
	root    string
	ignored *patternmatcher.PatternMatcher
}

// everything selects all files of a folder.
var everything = []string{"."}

// ignoreFile returns the file whose patterns an engine applies to the context. It need not exist. Without an engine,
// the rule is that of BuildKit.
func (j *Job) ignoreFile(e *Engine) (string, error) {
	own, forPodman := j.dockerfile()+".dockerignore", filepath.Join(j.Context, ".containerignore")
	hasOwn := j.dockerfile() != "" && exists(own)

	switch {
	case e == nil || e.hasBuildKit():
		if hasOwn {
			return own, nil
		}
	case e.isOld:
	case hasOwn, j.dockerfile() != "" && exists(j.dockerfile()+".containerignore"):
		return "", errors.New("not every Podman reads the ignore file beside its Dockerfile")
	case exists(forPodman):
		return forPodman, nil
	}
	return filepath.Join(j.Context, ".dockerignore"), nil
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

func openFolder(dir, ignoreFile string) (*folder, error) {
	root, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}

	text, err := os.ReadFile(ignoreFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	patterns, err := ignorefile.ReadAll(bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	ignored, err := patternmatcher.New(patterns)
	return &folder{root: root, ignored: ignored}, err
}

// entry is a file, a link or a directory of a folder.
type entry struct {
	name, path string
	mode       fs.FileMode
}

// errLinked ends a walk at a link that a source names. The builder follows such a link to any place in the context.
var errLinked = errors.New("a source is a link")

// list returns what some sources of a Dockerfile select, and the ignore file leaves in. It does not look into .git.
func (f *folder) list(ctx context.Context, sources []string) (entries []entry, _ error) {
	patterns := splitSources(sources)
	var ignoredDirs []entry
	err := filepath.WalkDir(f.root, func(file string, found fs.DirEntry, err error) error {
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		name, err := filepath.Rel(f.root, file)
		if err != nil || name == "." {
			return err
		}

		isSelected, isNamed := matchSources(patterns, name)
		isIgnored, err := f.ignored.MatchesOrParentMatches(name)
		switch {
		case err != nil:
			return err
		case !isSelected && !isNamed, isIgnored && !f.mayKeepBelow(name):
			return skip(found)
		case isIgnored && !found.IsDir():
			return nil
		case isNamed && found.Type() == fs.ModeSymlink:
			return errLinked
		case !isSelected:
			return nil
		}

		info, err := found.Info()
		if err != nil {
			return err
		}
		e := entry{name: filepath.ToSlash(name), path: file, mode: info.Mode()}
		if isIgnored {
			ignoredDirs = append(ignoredDirs, e)
			return nil
		}

		entries = append(entries, e)
		if name == ".git" {
			return skip(found)
		}
		return nil
	})
	if errors.Is(err, errLinked) {
		return f.list(ctx, everything)
	}
	return append(entries, unusualParents(ignoredDirs, entries)...), err
}

// unusualParents returns the ignored directories that reach the image with their permissions, because something below
// them is kept. It leaves out those with the usual permissions, so that the inputs of earlier revisions stay valid.
func unusualParents(ignored, kept []entry) []entry {
	return slices.DeleteFunc(ignored, func(dir entry) bool {
		isBelow := func(e entry) bool { return strings.HasPrefix(e.name, dir.name+"/") }
		return dir.mode&^(groupWrite|fs.ModeSetgid) == fs.ModeDir|0o755 || !slices.ContainsFunc(kept, isBelow)
	})
}

func skip(found fs.DirEntry) error {
	if found.IsDir() {
		return filepath.SkipDir
	}
	return nil
}

// mayKeepBelow reports whether a line with ! may name something in an ignored directory.
func (f *folder) mayKeepBelow(dir string) bool {
	return slices.ContainsFunc(f.ignored.Patterns(), func(p *patternmatcher.Pattern) bool {
		if !p.Exclusion() {
			return false
		}
		isSelected, isNamed := matchSources(splitSources([]string{filepath.ToSlash(p.String())}), dir)
		return isSelected || isNamed
	})
}

// splitSources returns the parts of each path. One with ** stands for the whole directory above that.
func splitSources(sources []string) (patterns [][]string) {
	for _, source := range sources {
		parts := strings.FieldsFunc(path.Clean("/"+source), func(r rune) bool { return r == '/' })
		if at := slices.IndexFunc(parts, func(part string) bool { return strings.Contains(part, "**") }); at >= 0 {
			parts = parts[:at]
		}
		patterns = append(patterns, parts)
	}
	return patterns
}

// matchSources compares a name with some patterns. It is selected if it is a source or lies below one, and named if it
// is a source or lies on the way to one.
func matchSources(patterns [][]string, name string) (isSelected, isNamed bool) {
	matches := func(pattern, part string) bool {
		ok, err := path.Match(pattern, part)
		return ok || err != nil || strings.EqualFold(pattern, part) // a file system may ignore case
	}

	parts := strings.Split(filepath.ToSlash(name), "/")
	for _, pattern := range patterns {
		if n := min(len(pattern), len(parts)); slices.EqualFunc(pattern[:n], parts[:n], matches) {
			isSelected = isSelected || len(parts) >= len(pattern)
			isNamed = isNamed || len(parts) <= len(pattern)
		}
	}
	return isSelected, isNamed
}

// groupWrite is the bit of a mode on which the usual umasks differ.
const groupWrite = 0o020

// write adds the name, the mode and the content to a digest.
func (e entry) write(sum io.Writer) error {
	fmt.Fprintf(sum, "%q %s\n", e.name, e.mode&^groupWrite)

	switch {
	case e.mode.IsRegular():
		if capabilities := readCapabilities(e.path); capabilities != nil {
			fmt.Fprintf(sum, "capabilities %x\n", capabilities)
		}
		return addFile(sum, e.path)
	case e.mode&fs.ModeSymlink != 0:
		target, err := os.Readlink(e.path)
		fmt.Fprintf(sum, "%q\n", target)
		return err
	}
	return nil
}

func addFile(to io.Writer, name string) error {
	file, err := os.Open(name)
	if err != nil {
		return err
	}

	content := sha256.New()
	_, err = io.Copy(content, file)
	fmt.Fprintf(to, "%x\n", content.Sum(nil))
	return errors.Join(err, file.Close())
}

// PrivateWarning names the files that a build copies although they look private. It is empty if there are none, or if
// the files cannot be read, which the build then reports.
func (j *Job) PrivateWarning(ctx context.Context, e *Engine) string {
	ignoreFile, err := j.ignoreFile(e)
	if err != nil || spec.IsRemoteContext(j.Context) {
		return ""
	}
	f, err := openFolder(j.Context, ignoreFile)
	if err != nil {
		return ""
	}

	copied := everything
	if file, err := j.parse(); err == nil {
		copied = file.Copied
	}
	entries, _ := f.list(ctx, copied)

	var names []string
	secrets := j.secretFiles()
	for _, found := range entries {
		name := pack.PrivatePart(found.name)
		if secrets[found.path] {
			name = found.name
		}
		if name != "" && !f.isWanted(name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("the Dockerfile copies %s, which may be private; nodes and backups keep the image. "+
		"To leave out a name, add it as a line to %s; to keep it without this warning, put ! before it",
		strings.Join(english.Shorten(slices.Compact(names), 10), ", "), ignoreFile)
}

// isWanted reports whether the ignore file has the line !NAME.
func (f *folder) isWanted(name string) bool {
	return slices.ContainsFunc(f.ignored.Patterns(), func(p *patternmatcher.Pattern) bool {
		return p.Exclusion() && filepath.ToSlash(p.String()) == name
	})
}
