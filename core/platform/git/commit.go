package git

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"golang.org/x/text/encoding/htmlindex"

	"github.com/instarhq/instar/core"
)

const (
	maxLinks     = 16   // symbolic links in one path
	maxLinkBytes = 4096 // the target of a symbolic link
	maxBatch     = 500  // files in one request
)

var errNoDirectory = errors.New("is not a directory")

// Commit is a fetched commit with its files. It is not safe for concurrent use.
type Commit struct {
	commit  object.Commit
	objects objects
	trees   map[plumbing.Hash]*object.Tree
	// fetchFiles is nil if the server has sent all files.
	fetchFiles func(ids []plumbing.Hash) error
	err        error
}

// Fetch fetches a commit that a reference points to. Its files can be read until ctx ends or the Remote is closed.
func (r *Remote) Fetch(ctx context.Context, id string) (*Commit, error) {
	c := &Commit{objects: objects{byID: map[plumbing.Hash]*rawObject{}}, trees: map[plumbing.Hash]*object.Tree{}}
	hash, smallFiles := plumbing.NewHash(id), packp.FilterBlobLimit(maxObjectBytes+1, packp.BlobLimitPrefixNone)
	filter := smallFiles
	if r.canFetchFiles() {
		filter = packp.FilterBlobNone()
		c.fetchFiles = func(ids []plumbing.Hash) error {
			err := r.fetch(ctx, &c.objects, r.newRequest(ids...))
			if err == nil || errors.Is(err, ErrTooLarge) {
				return err
			}
			c.fetchFiles = nil // the capability does not tell whether the server also accepts ids of files
			return r.fetchCommit(ctx, &c.objects, hash, smallFiles)
		}
	}
	if err := r.fetchCommit(ctx, &c.objects, hash, filter); err != nil {
		return nil, err
	}
	if err := c.objects.decode(hash, c.commit.Decode); err != nil {
		return nil, fmt.Errorf("commit %s: %w", id, err)
	}
	return c, nil
}

// Describe returns the id, subject, author and time of the commit.
func (c *Commit) Describe() core.Commit {
	subject, _, _ := strings.Cut(strings.TrimSpace(c.decode(c.commit.Message)), "\n")
	out := core.Commit{
		ID: c.commit.Hash.String(), Subject: strings.TrimSpace(subject), Author: c.decode(c.commit.Author.String()),
	}
	if when := c.commit.Committer.When.UTC(); when.Year() > 0 && when.Year() <= 9999 { // JSON has no other years
		out.Time = when
	}
	return out
}

// decode converts a text of the commit to UTF-8. A commit names another encoding if its author has set
// i18n.commitEncoding.
func (c *Commit) decode(text string) string {
	encoding, err := htmlindex.Get(string(c.commit.Encoding))
	if err != nil {
		return text
	}
	decoded, err := encoding.NewDecoder().String(text)
	if err != nil {
		return text
	}
	return decoded
}

// Parents returns the ids of the direct parents.
func (c *Commit) Parents() (ids []string) {
	for _, parent := range c.commit.ParentHashes {
		ids = append(ids, parent.String())
	}
	return ids
}

// Err returns the error of a failed fetch of files. Errors of reads are then not the commit's fault.
func (c *Commit) Err() error { return c.err }

// ListFiles returns the sorted names of the files and symbolic links in a directory.
func (c *Commit) ListFiles(dir string) ([]string, error) {
	return c.list(dir, filemode.FileMode.IsFile)
}

// List is ListFiles with the directories and the submodules.
func (c *Commit) List(dir string) ([]string, error) {
	return c.list(dir, func(filemode.FileMode) bool { return true })
}

// Mode returns the type of a file, and whether it is executable. It follows symbolic links within the repository.
func (c *Commit) Mode(name string) (fs.FileMode, error) {
	entry, _, err := c.find(name)
	switch {
	case errors.Is(err, errNoDirectory):
		return 0, fs.ErrNotExist
	case err != nil:
		return 0, err
	case !entry.Mode.IsFile():
		return fs.ModeDir | 0o755, nil
	case entry.Mode == filemode.Executable:
		return 0o755, nil
	}
	return 0o644, nil
}

func (c *Commit) list(dir string, isWanted func(filemode.FileMode) bool) ([]string, error) {
	entry, _, err := c.find(dir)
	if err != nil {
		return nil, err
	}
	tree, err := c.readTree(entry)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range tree.Entries {
		if isWanted(e.Mode) {
			names = append(names, e.Name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// ReadFile returns the content of a file. It follows symbolic links within the repository.
func (c *Commit) ReadFile(name string) ([]byte, error) {
	entry, parent, err := c.find(name)
	if err != nil {
		return nil, err
	}
	if !entry.Mode.IsFile() {
		return nil, errors.New("is a directory")
	}
	data, err := c.readBlob(entry, parent)
	if bytes.HasPrefix(data, []byte("version https://git-lfs.github.com/spec/")) {
		return nil, errors.New("is stored in Git LFS, which instar does not read")
	}
	return bytes.Clone(data), err
}

// find returns the entry of a path, and the directory that contains it.
func (c *Commit) find(name string) (entry object.TreeEntry, parent *object.Tree, err error) {
	root := object.TreeEntry{Mode: filemode.Dir, Hash: c.commit.TreeHash}
	entry = root
	for dir, links := "", 0; name != "" && name != "."; {
		parent, err = c.readTree(entry)
		if err != nil {
			return entry, nil, err
		}
		step, rest, _ := strings.Cut(name, "/")
		i := slices.IndexFunc(parent.Entries, func(e object.TreeEntry) bool { return e.Name == step })
		if i < 0 {
			return entry, nil, fs.ErrNotExist
		}
		entry = parent.Entries[i]
		if entry.Mode != filemode.Symlink {
			dir, name = path.Join(dir, step), rest
			continue
		}
		target, err := c.readBlob(entry, parent)
		if err != nil {
			return entry, nil, err
		}
		links++
		if links > maxLinks || len(target) > maxLinkBytes {
			return entry, nil, errors.New("has too many symbolic links")
		}
		name = path.Join(dir, string(target), rest)
		if path.IsAbs(string(target)) || !fs.ValidPath(name) {
			return entry, nil, errors.New("is a symbolic link to a place outside the repository")
		}
		entry, dir = root, ""
	}
	return entry, parent, nil
}

func (c *Commit) readTree(entry object.TreeEntry) (*object.Tree, error) {
	switch {
	case entry.Mode == filemode.Submodule:
		return nil, errors.New("is in a submodule, which instar does not read")
	case entry.Mode != filemode.Dir:
		return nil, errNoDirectory
	case c.trees[entry.Hash] != nil:
		return c.trees[entry.Hash], nil
	}
	tree := &object.Tree{}
	if err := c.objects.decode(entry.Hash, tree.Decode); err != nil {
		return nil, err
	}
	c.trees[entry.Hash] = tree
	return tree, nil
}

func (c *Commit) readBlob(entry object.TreeEntry, parent *object.Tree) ([]byte, error) {
	if _, requested := c.objects.byID[entry.Hash]; !requested && c.fetchFiles != nil && c.err == nil {
		c.err = c.fetchFiles(c.requestSimilar(entry, parent))
	}
	if c.err != nil {
		return nil, c.err
	}
	blob := c.objects.byID[entry.Hash]
	if blob == nil {
		return nil, fmt.Errorf("has more than %d MiB", maxObjectBytes>>20)
	}
	return blob.data, nil
}

// requestSimilar returns the ids of a file and of its neighbours with the same extension, which are probably read next.
// It marks them as requested.
func (c *Commit) requestSimilar(entry object.TreeEntry, parent *object.Tree) []plumbing.Hash {
	ids, extension := []plumbing.Hash{entry.Hash}, path.Ext(entry.Name)
	c.objects.byID[entry.Hash] = nil
	for _, e := range parent.Entries {
		if _, requested := c.objects.byID[e.Hash]; !requested && e.Mode.IsFile() && extension != "" &&
			path.Ext(e.Name) == extension && len(ids) < maxBatch {
			ids, c.objects.byID[e.Hash] = append(ids, e.Hash), nil
		}
	}
	return ids
}
