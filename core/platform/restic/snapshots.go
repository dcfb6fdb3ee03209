package restic

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Snapshot is a snapshot in a repository.
type Snapshot struct {
	ID   string
	Time time.Time
	Tags []string
}

// Values returns the values of the tags KEY=VALUE with a key.
func (s *Snapshot) Values(key string) (values []string) {
	for _, tag := range s.Tags {
		if value, has := strings.CutPrefix(tag, key+"="); has {
			values = append(values, value)
		}
	}
	return values
}

// Value returns the value of a tag that a snapshot has at most once.
func (s *Snapshot) Value(key string) string { return strings.Join(s.Values(key), ",") }

// SnapshotIDs returns the ids of all snapshots, also of those that cannot be read.
func (r *Repository) SnapshotIDs(ctx context.Context) ([]string, error) {
	return r.listIDs(ctx, "snapshots")
}

var idPattern = regexp.MustCompile(`^[0-9a-f]{64}$`)

// Snapshots returns the snapshots with a tag. If some snapshot cannot be read, it returns the others, and an error with
// ErrUnreadable (I16). restic itself omits such a snapshot, and exits with 0.
func (r *Repository) Snapshots(ctx context.Context, tag string) ([]Snapshot, error) {
	all, unread, err := r.readSnapshots(ctx)
	if r.evictSnapshots(unread) {
		all, unread, err = r.readSnapshots(ctx)
		r.evictSnapshots(unread)
	}
	if err != nil {
		return nil, err
	}

	tagged := slices.DeleteFunc(all, func(s Snapshot) bool { return !slices.Contains(s.Tags, tag) })
	return tagged, r.checkDeleted(ctx, unread)
}

// readSnapshots returns the snapshots that restic can read, and the ids of the others.
func (r *Repository) readSnapshots(ctx context.Context) (all []Snapshot, unread []string, err error) {
	ids, err := r.SnapshotIDs(ctx)
	if err != nil {
		return nil, nil, err
	}
	all, err = readJSON[[]Snapshot](ctx, r, "snapshots")
	if err != nil {
		return nil, nil, err
	}

	isRead := map[string]bool{}
	for _, s := range all {
		isRead[s.ID] = true
	}
	return all, slices.DeleteFunc(ids, func(id string) bool { return isRead[id] }), nil
}

// evictSnapshots deletes snapshots from the cache, and reports whether it had one. restic 0.14 keeps a damaged file
// there, also after the store has the right one again.
func (r *Repository) evictSnapshots(ids []string) (hadSome bool) {
	repositories, _ := os.ReadDir(r.CacheDir) // there may be no cache
	for _, repository := range repositories {
		for _, id := range ids {
			if os.Remove(filepath.Join(r.CacheDir, repository.Name(), "snapshots", id[:2], id)) == nil {
				hadSome = true
			}
		}
	}
	return hadSome
}

// checkDeleted returns an error unless another process has just deleted the snapshots that restic did not read.
func (r *Repository) checkDeleted(ctx context.Context, unread []string) error {
	if len(unread) == 0 {
		return nil
	}
	ids, err := r.SnapshotIDs(ctx)
	if err != nil {
		return err
	}

	var files []string
	for _, id := range unread {
		if slices.Contains(ids, id) {
			files = append(files, "snapshots/"+id)
		}
	}
	if len(files) == 0 {
		return nil
	}
	return core.Errorf(core.CodeConflict, "%w: restic cannot read %s", ErrUnreadable, english.Some(files, 3)).
		WithHint("try again later; if a file is damaged for good, move it out of the repository")
}

// Source is what Backup saves.
type Source struct {
	Dir   string
	Paths []string // relative to Dir, and so at the root of the snapshot
	Host  string
	Tags  []string
	// Stream provides the content of the only path, instead of a file. It may be nil.
	Stream Stream
	// Live: programs write to the files, so a file that is deleted during the backup is no error.
	Live bool
	// Progress is called about each second with the bytes that were read, and their total. It may be nil.
	Progress func(done, total int64)
}

// Summary describes a new snapshot.
type Summary struct {
	ID    string `json:"snapshot_id"` // with 0.14 only its first 8 digits
	Files int64  `json:"total_files_processed"`
	Bytes int64  `json:"total_bytes_processed"`
	Added int64  `json:"data_added"` // bytes that the repository did not have, before compression
}

// Backup makes a snapshot. It reads all files, because size and time do not show each change. It waits for the lock of
// another process, until that is stale.
func (r *Repository) Backup(ctx context.Context, s Source) (summary Summary, err error) {
	if err := s.checkPaths(); err != nil {
		return summary, err
	}
	out := &lines{each: func(line []byte) {
		var m struct {
			Summary
			Type  string `json:"message_type"`
			Done  int64  `json:"bytes_done"`
			Total int64  `json:"total_bytes"`
		}
		switch {
		case json.Unmarshal(line, &m) != nil:
		case m.Type == "summary":
			summary = m.Summary
		case m.Type == "status" && s.Progress != nil:
			s.Progress(m.Done, m.Total)
		}
	}}
	args := []string{"backup", "--json", "--force", "--host", s.Host}
	for _, tag := range s.Tags { // one argument for all could exceed the limit of the kernel
		args = append(args, "--tag", tag)
	}
	if s.Stream != nil {
		args = append(args, "--stdin", "--stdin-filename")
	} else {
		args = append(args, "--")
	}
	c := call{
		args: slices.Concat(args, s.Paths), dir: s.Dir, feed: s.Stream, stdout: out, yields: true, allowsVanished: s.Live,
		printsStatus: true,
	}
	if err := r.runLocked(ctx, c, staleAfter); err != nil {
		return summary, err
	}
	if summary.ID == "" {
		return summary, errors.New("restic backup has named no snapshot")
	}
	return summary, s.checkPaths() // files in them may vanish, but not the paths themselves
}

// checkPaths returns an error if a path does not exist. restic only warns.
func (s *Source) checkPaths() error {
	for _, path := range s.Paths {
		if _, err := os.Lstat(filepath.Join(s.Dir, path)); err != nil && s.Stream == nil {
			return err
		}
	}
	return nil
}

// CanRestoreSparse reports whether this restic can leave holes in files. 0.14 fills them.
func (r *Repository) CanRestoreSparse(ctx context.Context) bool {
	help, _ := r.read(ctx, "restore", "--help") // Restore reports the error
	return bytes.Contains(help, []byte("--sparse"))
}

// Dump writes a file of a snapshot, or a directory as a tar archive.
func (r *Repository) Dump(ctx context.Context, id, path string, w io.Writer) error {
	return r.run(ctx, call{args: []string{"dump", "--no-lock", "--", id, path}, stdout: w})
}

// File is an entry of a snapshot.
type File struct {
	Path     string
	Mode     fs.FileMode
	UID, GID int
	Size     int64
	Modified time.Time `json:"mtime"`
}

// List returns a file of a snapshot, or a directory and its entries; nothing if the path does not exist.
func (r *Repository) List(ctx context.Context, id, path string) (files []File, err error) {
	out := &lines{each: func(line []byte) {
		var f File
		if json.Unmarshal(line, &f) == nil && strings.HasPrefix(f.Path, path) {
			files = append(files, f)
		}
	}}
	err = r.run(ctx, call{args: []string{"ls", "--no-lock", "--json", "--", id, path}, stdout: out})
	return files, err
}
