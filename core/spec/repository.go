package spec

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
)

// Limits for files from a repository. They are lower than those of the client, because the leader evaluates the files.
const (
	maxRepositoryFile  = 1 << 20
	maxRepositoryBytes = 4 << 20
	maxRepositoryFiles = 2000
	maxRepositoryWork  = 16 << 20
	maxRepositoryTime  = time.Minute
	// maxElements limits lists and maps, because conversions and some functions compare all pairs of their elements.
	maxElements = 2000
)

// Repository has the files of a Git commit. Names are valid for fs.ValidPath.
type Repository interface {
	ReadFile(name string) ([]byte, error)
	// ListFiles returns the sorted names of the files in a directory, without subdirectories.
	ListFiles(dir string) ([]string, error)
}

// LoadRepository is like Load for a directory or a *.hcl file of a repository. Functions and variable files read from
// the repository, too. Nothing is read from this machine.
func LoadRepository(repository Repository, name string) (*Sources, hcl.Diagnostics) {
	l := loader{sources: &Sources{work: maxRepositoryWork, files: map[string]*hcl.File{}, repository: repository}}
	files, diags := listDeclarations(repository, name)
	for _, file := range files {
		data, err := readFrom(repository, file, MaxFileBytes)
		if err != nil {
			return l.sources, diags.Extend(readProblem(file, err))
		}
		if l.total+len(data) > maxRepositoryBytes {
			return l.sources, problem("Too much to load",
				fmt.Sprintf("The files up to %s have more than %s together.", file, sizeText(maxRepositoryBytes)))
		}
		diags = diags.Extend(l.add(source{name: file, dir: path.Dir(file), data: data}))
	}
	if !diags.HasErrors() {
		diags = diags.Extend(l.sources.checkContent())
	}
	return l.sources, diags
}

func listDeclarations(repository Repository, name string) (files []string, _ hcl.Diagnostics) {
	if path.Ext(name) == ".hcl" {
		return []string{name}, nil
	}
	entries, err := repository.ListFiles(name)
	if err != nil {
		return nil, readProblem(name, err)
	}
	for _, entry := range entries {
		if !strings.HasPrefix(entry, ".") && path.Ext(entry) == ".hcl" {
			files = append(files, path.Join(name, entry))
		}
	}
	switch {
	case len(files) == 0:
		return nil, problem("Nothing to load", fmt.Sprintf("The directory %s contains no *.hcl file.", name))
	case len(files) > maxRepositoryFiles:
		return nil, problem("Too much to load",
			fmt.Sprintf("The directory %s contains more than %d *.hcl files.", name, maxRepositoryFiles))
	}
	return files, nil
}

// readFrom reads a file of at most limit bytes from a repository; if that is nil, from this machine.
func readFrom(repository Repository, name string, limit int) ([]byte, error) {
	if repository == nil {
		return readFile(name, limit)
	}
	if !fs.ValidPath(name) {
		return nil, errors.New("is outside the repository")
	}
	data, err := repository.ReadFile(name)
	limit = min(limit, maxRepositoryFile)
	if len(data) > limit {
		return nil, fmt.Errorf("has %s, but at most %s are allowed", sizeText(int64(len(data))), sizeText(int64(limit)))
	}
	return data, err
}

// newMeter returns the meter for one evaluation.
func (s *Sources) newMeter() *meter {
	m := newMeter(s.work)
	if s.repository != nil {
		m.deadline = time.Now().Add(maxRepositoryTime)
	}
	return m
}
