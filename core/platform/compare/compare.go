// Package compare compares a directory tree with its copies (I17). It shares no code with what makes the copies: it
// reads each tree where it is, and compares names, types, owners, modes, extended attributes and hashes of contents.
//
// Sockets and the times of files do not count. A hole equals zeros.
package compare

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// Entry describes one name in a tree.
type Entry struct {
	Path string // below the root, whose path is empty; need not be UTF-8
	State
	Stamp   Stamp
	Link    string // the first listed name of the same file; empty: this one
	Failure string // why it could not be read
	// Since is a time from which this path has had this State. It never proves that two entries are equal: it only tells
	// damage from a change that a copy cannot have yet.
	Since time.Time
	// InodeSince is Since without regard to the directories above, which may have been renamed.
	InodeSince time.Time
	Modified   int64 // the mtime in nanoseconds
	// Chunks are those of a file that are not all zeros, in their order. See Scope.WithChunks.
	Chunks []Chunk
}

// ChunkSize is the unit in which a file is compared that never rests as a whole.
const ChunkSize = 256 << 10

// Chunk is the hash of the bytes of a file from Index × ChunkSize on.
type Chunk struct {
	Index int64
	Sum   uint64
}

// SumOf returns the hash of a chunk; 0 for one with only zeros, or beyond the end.
func (e *Entry) SumOf(index int64) uint64 {
	at, isFound := slices.BinarySearchFunc(e.Chunks, index, func(c Chunk, i int64) int { return cmp.Compare(c.Index, i) })
	if !isFound {
		return 0
	}
	return e.Chunks[at].Sum
}

// State is what a copy must have. That of a missing entry is zero.
type State struct {
	Mode, User, Group   uint32
	Size                int64
	Content, Attributes uint64 // hashes
}

// Stamp identifies one version of an inode in a tree, also in the snapshots that btrfs makes of that tree.
type Stamp struct {
	Device, Inode uint64 // the device of the root is 0
	Changed, Size int64
}

// changedAt notes a time at which the inode may have changed.
func (e *Entry) changedAt(t time.Time) {
	e.Since, e.InodeSince = later(e.Since, t), later(e.InodeSince, t)
}

// Exists reports whether the tree has the entry, or may have it.
func (e *Entry) Exists() bool { return e.Mode != 0 || e.Failure != "" }

// IsFile reports whether the entry is a regular file.
func (e *Entry) IsFile() bool { return e.Mode&unix.S_IFMT == unix.S_IFREG }

// IsSymlink reports whether the entry is a symbolic link.
func (e *Entry) IsSymlink() bool { return e.Mode&unix.S_IFMT == unix.S_IFLNK }

// Difference says how the entry of a copy differs from its original; empty: it does not. It ignores Link, which is
// comparable only between whole trees at rest.
func Difference(original, copied *Entry) string {
	switch {
	case copied.Failure != "":
		return "cannot be read: " + copied.Failure
	case original.State == copied.State:
		return ""
	case !copied.Exists():
		return "is missing"
	case !original.Exists():
		return "is not in the volume"
	case original.Mode&unix.S_IFMT != copied.Mode&unix.S_IFMT:
		return "has another type"
	case original.Size != copied.Size || original.Content != copied.Content:
		return "has other content"
	case original.Mode != copied.Mode:
		return fmt.Sprintf("has mode %04o instead of %04o", copied.Mode&0o7777, original.Mode&0o7777)
	case original.Attributes != copied.Attributes:
		return "has other extended attributes"
	}
	return fmt.Sprintf("has owner %d:%d instead of %d:%d", copied.User, copied.Group, original.User, original.Group)
}

// Listing emits the entries of a tree: each directory before what it contains, and that sorted by name.
type Listing func(ctx context.Context, emit func(Entry) error) error

// Row has the entries of all trees for one path. An original that is missing has Since and Failure of its directory.
type Row struct {
	Original Entry
	Copies   []Entry
}

// lookAhead is the number of entries by which one listing may be ahead of the others.
const lookAhead = 1024

// Trees runs all listings at the same time, and visits each path that one of them has.
func Trees(ctx context.Context, original Listing, copies []Listing, visit func(Row)) error {
	group, ctx := errgroup.WithContext(ctx)
	var cursors []*cursor
	for _, list := range append([]Listing{original}, copies...) {
		c := &cursor{entries: make(chan Entry, lookAhead)}
		cursors = append(cursors, c)
		group.Go(func() error { return c.fill(ctx, list) })
	}

	group.Go(func() error { return merge(ctx, cursors, visit) })
	return group.Wait()
}

// cursor is a position in a listing.
type cursor struct {
	entries chan Entry
	head    Entry
	hasHead bool
}

// fill closes the channel only after a whole listing, so that the rest of a broken one is not taken as missing (I16).
func (c *cursor) fill(ctx context.Context, list Listing) error {
	err := list(ctx, func(e Entry) error {
		select {
		case c.entries <- e:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
	if err == nil {
		close(c.entries)
	}
	return err
}

// nextPath returns the first path that was not visited yet.
func nextPath(ctx context.Context, cursors []*cursor) (path string, found bool, err error) {
	for _, c := range cursors {
		if !c.hasHead {
			select {
			case c.head, c.hasHead = <-c.entries:
			case <-ctx.Done():
				return "", false, context.Cause(ctx)
			}
		}
		if c.hasHead && (!found || isBefore(c.head.Path, path)) {
			path, found = c.head.Path, true
		}
	}
	return path, found, nil
}

func merge(ctx context.Context, cursors []*cursor, visit func(Row)) error {
	var above []Entry // the originals on the way to the current path
	for {
		path, found, err := nextPath(ctx, cursors)
		if !found {
			return err
		}

		entries := make([]Entry, len(cursors))
		for i, c := range cursors {
			entries[i].Path = path
			if c.hasHead && c.head.Path == path {
				entries[i], c.hasHead = c.head, false
			}
		}

		for len(above) > 1 && !strings.HasPrefix(path, above[len(above)-1].Path+"/") {
			above = above[:len(above)-1]
		}
		original := entries[0]
		if !original.Exists() && len(above) > 0 {
			original.Since, original.Failure = above[len(above)-1].Since, above[len(above)-1].Failure
		}
		above = append(above, original)

		visit(Row{Original: original, Copies: entries[1:]})
	}
}

// isBefore is the order of a Listing.
func isBefore(a, b string) bool {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return a[i] == '/' || b[i] != '/' && a[i] < b[i]
		}
	}
	return len(a) < len(b)
}
