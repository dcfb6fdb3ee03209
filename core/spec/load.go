package spec

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/sdk/kit/english"
)

// Limits of what Load reads.
const (
	MaxFileBytes = 4 << 20  // one file
	MaxSetBytes  = 32 << 20 // all files of one set
)

// Stdin is the path that stands for standard input.
const Stdin = "-"

// Sources is a set of parsed HCL files.
type Sources struct {
	order []source
	work  int64 // budget of one Evaluate
	files map[string]*hcl.File
	// repository has the files; nil: they are on this machine.
	repository Repository
	// moduleDirs has the directories of the files of modules, by their names.
	moduleDirs map[string]string
}

// source is a file. Relative paths in it are relative to dir, which is absolute.
type source struct {
	name string // as the user gave it; diagnostics show this name
	dir  string
	data []byte
	// overlay is set if the file only changes the others.
	overlay *OverlayOptions
}

// Load reads and parses files and directories as one set. From a directory it reads the *.hcl files, sorted by name,
// without hidden files and subdirectories. "-" is standard input. It reads a file once even if it is given twice. The
// Sources are never nil, so that Format can always show the lines of diagnostics.
func Load(paths []string) (*Sources, hcl.Diagnostics) {
	l := loader{stdin: os.Stdin, seen: map[string]bool{}, sources: &Sources{work: maxWork, files: map[string]*hcl.File{}}}
	if len(paths) == 0 {
		return l.sources, problem("No files", `Give at least one file or directory, or "-" for standard input.`)
	}
	var diags hcl.Diagnostics
	for _, path := range paths {
		diags = diags.Extend(l.load(path))
	}
	if !diags.HasErrors() {
		diags = diags.Extend(l.sources.checkContent())
	}
	return l.sources, diags
}

// Files gives the parsed files by name, for Format.
func (s *Sources) Files() map[string]*hcl.File {
	if s == nil {
		return nil
	}
	return s.files
}

// Body returns the content of all files as one body, for callers with their own schema.
func (s *Sources) Body() hcl.Body {
	files := make([]*hcl.File, 0, len(s.order))
	for _, src := range s.order {
		files = append(files, s.files[src.name])
	}
	return hcl.MergeFiles(files)
}

// Dir gives the absolute directory in which relative paths of the named file start.
func (s *Sources) Dir(filename string) string {
	filename, _ = splitAlias(filename)
	for _, src := range s.order {
		if src.name == filename {
			return src.dir
		}
	}
	return cmp.Or(s.moduleDirs[filename], ".")
}

type loader struct {
	stdin   io.Reader
	seen    map[string]bool // absolute paths
	total   int
	sources *Sources
}

func (l *loader) load(path string) hcl.Diagnostics {
	if path == Stdin {
		return l.loadStdin()
	}
	info, err := os.Stat(path)
	if err != nil {
		return readProblem(path, err)
	}
	if !info.IsDir() {
		return l.loadFile(path)
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return readProblem(path, err)
	}
	var diags hcl.Diagnostics
	found := false
	for _, e := range entries { // sorted by name
		if e.IsDir() || strings.HasPrefix(e.Name(), ".") || filepath.Ext(e.Name()) != ".hcl" {
			continue
		}
		found = true
		diags = diags.Extend(l.loadFile(filepath.Join(path, e.Name())))
	}
	if !found {
		return problem("Nothing to load", fmt.Sprintf("The directory %s contains no *.hcl file.", path))
	}
	return diags
}

func (l *loader) loadStdin() hcl.Diagnostics {
	if l.seen[Stdin] {
		return nil
	}
	l.seen[Stdin] = true
	const name = "<stdin>"
	data, err := readLimited(l.stdin, MaxFileBytes)
	if err != nil {
		return readProblem(name, err)
	}
	dir, err := os.Getwd()
	if err != nil {
		return readProblem(name, err)
	}
	return l.add(source{name: name, dir: dir, data: data})
}

func (l *loader) loadFile(path string) hcl.Diagnostics {
	abs, err := filepath.Abs(path)
	if err != nil {
		return readProblem(path, err)
	}
	if l.seen[abs] {
		return nil
	}
	l.seen[abs] = true
	data, err := readFile(path, MaxFileBytes)
	if err != nil {
		return readProblem(path, err)
	}
	return l.add(source{name: path, dir: filepath.Dir(abs), data: data})
}

func (l *loader) add(src source) hcl.Diagnostics {
	l.total += len(src.data)
	if l.total > MaxSetBytes {
		return problem("Too much to load",
			fmt.Sprintf("The files up to %s have more than %s together.", src.name, sizeText(MaxSetBytes)))
	}
	file, diags := Parse(src.data, src.name)
	src.data = file.Bytes
	l.sources.order = append(l.sources.order, src)
	l.sources.files[src.name] = file
	return diags
}

func readProblem(path string, err error) hcl.Diagnostics {
	var perr *fs.PathError
	if errors.As(err, &perr) {
		err = perr.Err // the path is named already
	}
	detail := fmt.Sprintf("%s: %s.", path, err)
	if errors.Is(err, fs.ErrNotExist) {
		detail = fmt.Sprintf("%s does not exist.", path)
	}
	return problem("Cannot read "+filepath.Base(path), detail)
}

// problem returns a diagnostic without a position in a file.
func problem(summary, detail string) hcl.Diagnostics {
	return hcl.Diagnostics{{Severity: hcl.DiagError, Summary: summary, Detail: detail}}
}

// names lists the known names for a diagnostic: `"a", "b" and "c"`.
func names(known []string) string {
	known = slices.Sorted(slices.Values(known))
	for i, n := range known {
		known[i] = fmt.Sprintf("%q", n)
	}
	return cmp.Or(english.And(known), "none")
}
