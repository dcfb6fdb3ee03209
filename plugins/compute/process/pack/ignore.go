package pack

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/instarhq/instar/sdk/textfile"
)

// ignoreFile is a file with patterns of files that are not part of the artifact, in the format of .dockerignore. The
// file itself is not part of the artifact.
const ignoreFile = ".instarignore"

const maxIgnoreFile = 1 << 20

// ignored has the patterns of an ignore file.
type ignored struct {
	patterns *patternmatcher.PatternMatcher
}

// readIgnored reads the ignore file of a directory, if it has one.
func (f Folder) readIgnored(root *os.Root) (ignored, error) {
	path := filepath.Join(f.Path, ignoreFile)
	file, err := root.OpenFile(ignoreFile, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a pipe must not block the driver
	if errors.Is(err, fs.ErrNotExist) {
		return ignored{}, nil
	}
	if err != nil {
		return ignored{}, refuse("cannot read %s: %w", path, err)
	}
	defer func() { _ = file.Close() }() // only read
	info, err := file.Stat()
	if err != nil {
		return ignored{}, f.Explain(path, err)
	}
	if !info.Mode().IsRegular() || info.Size() > maxIgnoreFile {
		return ignored{}, refuse("%s must be a file of at most %d bytes", path, maxIgnoreFile)
	}
	data, err := io.ReadAll(io.LimitReader(file, maxIgnoreFile))
	if err != nil {
		return ignored{}, f.Explain(path, err)
	}
	if text, err := textfile.Decode(data); err == nil { // otherwise the patterns are bytes, like the names of files
		data = textfile.Lines(text)
	}
	lines, err := ignorefile.ReadAll(bytes.NewReader(data))
	if err != nil {
		return ignored{}, refuse("%s: %w", path, err)
	}
	patterns, err := patternmatcher.New(lines)
	if err != nil {
		return ignored{}, refuse("%s: %w", path, err)
	}
	return ignored{patterns}, nil
}

// has reports whether an entry is ignored.
func (i ignored) has(name string) (bool, error) {
	if i.patterns == nil {
		return false, nil
	}
	if name == ignoreFile {
		return true, nil
	}
	return i.patterns.MatchesOrParentMatches(name)
}

// mayKeepBelow reports whether a pattern with ! may match something in an ignored directory. If not, the directory need
// not be read.
func (i ignored) mayKeepBelow(dir string) bool {
	return slices.ContainsFunc(i.patterns.Patterns(), func(p *patternmatcher.Pattern) bool {
		return p.Exclusion() && !differs(strings.Split(p.String(), "/"), strings.Split(dir, "/"))
	})
}

// differs reports whether the first elements of a pattern certainly differ from those of a path.
func differs(pattern, path []string) bool {
	for n := range min(len(pattern), len(path)) {
		if strings.Contains(pattern[n], "**") || strings.ContainsAny(pattern[n], `[\`) { // these can match a slash
			return false
		}
		if matches, err := filepath.Match(pattern[n], path[n]); err == nil && !matches {
			return true
		}
	}
	return false
}
