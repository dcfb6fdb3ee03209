package compare

import (
	"context"
	"errors"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sys/unix"
)

// Scope says what a listing has. All listings of a comparison need the same one.
type Scope struct {
	Only         []string // these paths, and the directories above them; empty: all
	SkipContents bool     // no file is opened, so it has no hashes
	Unprivileged bool     // without the owners and attributes that only root can copy
	// WithChunks: files of more than one chunk have Chunks, unless an older version lists them.
	WithChunks bool
	// OnlyChunks has, by path, the ascending indexes of the only chunks that are read. Such a file has no Content,
	// so the tree must have no Sums.
	OnlyChunks map[string][]int64
}

// Tree is a directory of this machine. Programs may write to it while it is listed.
type Tree struct {
	Dir string
	Scope
	Sums  *Sums // nil: all files are read
	Cache Cache
	// Pace is called for each entry with 0, and after each read with its bytes, at most MaxRead. It may be nil.
	Pace func(ctx context.Context, bytes int) error
}

// lister is one walk. It names each entry relative to its open directory, so it follows no link, and a path may have
// any length.
type lister struct {
	Tree
	emit     func(Entry) error
	stop     context.CancelCauseFunc
	children map[string][]string // by directory, for Only
	device   uint64              // of the root
	hasTimes map[uint64]bool     // by device: each change sets the ctime
	linked   map[Stamp]Entry     // the files with several names
	buffer   []byte
}

// List is the Listing of the tree. What cannot be read is an entry with a Failure.
func (t Tree) List(ctx context.Context, emit func(Entry) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)

	root, stat, err := open(unix.AT_FDCWD, t.Dir+"/.", unix.S_IFDIR)
	if err != nil {
		return emit(Entry{Failure: err.Error(), Since: time.Now()})
	}
	defer func() { _ = unix.Close(root) }() // only read

	l := &lister{
		Tree: t, emit: emit, stop: stop, children: childrenOf(t.Only), device: stat.Dev,
		hasTimes: map[uint64]bool{}, linked: map[Stamp]Entry{}, buffer: newBuffer(),
	}
	l.visit(ctx, root, ".", Entry{})
	return context.Cause(ctx)
}

func childrenOf(paths []string) map[string][]string {
	children, seen := map[string][]string{}, map[string]bool{"": true}
	for _, p := range paths {
		for !seen[p] {
			seen[p] = true
			dir, name := path.Split(p)
			p = strings.TrimSuffix(dir, "/")
			if name != ".." {
				children[p] = append(children[p], name)
			}
		}
	}
	return children
}

// visit lists a name in a directory, and all below it. e has its path, and Since of the directories above it.
func (l *lister) visit(ctx context.Context, dir int, name string, e Entry) {
	if l.pace(ctx, 0) != nil {
		return
	}

	var stat unix.Stat_t
	err := unix.Fstatat(dir, name, &stat, unix.AT_SYMLINK_NOFOLLOW)
	switch kind := stat.Mode & unix.S_IFMT; {
	case err != nil:
	case kind == unix.S_IFSOCK:
		return
	case kind == unix.S_IFDIR:
		l.visitDirectory(ctx, dir, name, e)
		return
	case kind == unix.S_IFREG:
		err = l.describeFile(ctx, dir, name, &stat, &e)
	case kind == unix.S_IFLNK:
		var n int
		n, err = unix.Readlinkat(dir, name, l.buffer)
		l.describe(&stat, &e)
		e.Mode, e.Content = kind, xxhash.Sum64(l.buffer[:max(0, n)])
	default:
		l.describe(&stat, &e)
		e.Content = stat.Rdev
	}
	l.report(ctx, e, err)
}

// report emits an entry, unless a program has just deleted or replaced it.
func (l *lister) report(ctx context.Context, e Entry, err error) {
	isCause := func(cause error) bool { return errors.Is(err, cause) }
	if ctx.Err() != nil || slices.ContainsFunc([]error{unix.ENOENT, unix.ELOOP, unix.ENXIO}, isCause) {
		return
	}

	if err != nil {
		e.Failure = err.Error()
	}
	if err := l.emit(e); err != nil {
		l.stop(err)
	}
}

func (l *lister) visitDirectory(ctx context.Context, parent int, name string, e Entry) {
	fd, stat, err := open(parent, name, unix.S_IFDIR)
	if err != nil {
		l.report(ctx, e, err)
		return
	}
	dir := os.NewFile(uintptr(fd), name)
	defer func() { _ = dir.Close() }() // only read

	if _, isKnown := l.hasTimes[stat.Dev]; !isKnown {
		l.hasTimes[stat.Dev] = hasReliableTimes(fd)
	}
	l.describe(&stat, &e)

	names := l.children[e.Path]
	e.Attributes, err = l.hashAttributes(fd)
	if err == nil && len(l.Only) == 0 {
		names, err = dir.Readdirnames(0)
	}
	l.report(ctx, e, err)
	if err != nil {
		return
	}

	// The rename of a directory changes no ctime below it. The root has no name that could change.
	if e.Path == "" {
		e.Since = time.Time{}
	}
	slices.Sort(names)
	for _, name := range names {
		l.visit(ctx, fd, name, Entry{Path: path.Join(e.Path, name), Since: e.Since})
	}
}

// describe adds the facts of an inode to an entry.
func (l *lister) describe(stat *unix.Stat_t, e *Entry) {
	e.Mode, e.Stamp, e.Modified = stat.Mode, l.stampOf(stat), stat.Mtim.Nano()
	if e.IsFile() {
		e.Size = stat.Size
	}
	if !l.Unprivileged {
		e.User, e.Group = stat.Uid, stat.Gid
	}
	e.changedAt(l.lastChange(stat))
}

func (l *lister) stampOf(stat *unix.Stat_t) Stamp {
	return Stamp{Device: stat.Dev ^ l.device, Inode: stat.Ino, Changed: stat.Ctim.Nano(), Size: stat.Size}
}

// clockTick is more than the time by which the ctimes of the kernel lag behind the clock.
const clockTick = 25 * time.Millisecond

// lastChange returns the latest time at which a change could have left this ctime.
func (l *lister) lastChange(stat *unix.Stat_t) time.Time {
	changed := time.Unix(stat.Ctim.Unix())
	switch {
	case !l.hasTimes[stat.Dev]:
		changed = time.Now()
	case stat.Ctim.Nsec == 0: // ext4 with small inodes stores whole seconds
		changed = changed.Add(time.Second)
	}
	return changed.Add(clockTick)
}

// hasReliableTimes is false for tmpfs, which misses writes through mmap, and for NFS, which has another clock.
func hasReliableTimes(fd int) bool {
	var system unix.Statfs_t
	types := []uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC}
	return unix.Fstatfs(fd, &system) == nil && slices.Contains(types, uint32(system.Type)) // magic numbers have 32 bits
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// pace returns an error if the walk must end.
func (l *lister) pace(ctx context.Context, bytes int) error {
	if l.Pace != nil && ctx.Err() == nil {
		if err := l.Pace(ctx, bytes); err != nil {
			l.stop(err)
		}
	}
	return ctx.Err()
}

// open opens a file or a directory. If it has another type by now, it counts as deleted.
func open(dir int, name string, kind uint32) (fd int, stat unix.Stat_t, err error) {
	const flags = unix.O_RDONLY | unix.O_NONBLOCK | unix.O_NOFOLLOW | unix.O_CLOEXEC
	fd, err = unix.Openat(dir, name, flags|unix.O_NOATIME, 0)
	if errors.Is(err, unix.EPERM) { // only its owner may leave the atime alone
		fd, err = unix.Openat(dir, name, flags, 0)
	}
	if err != nil {
		return -1, stat, err
	}

	err = unix.Fstat(fd, &stat)
	if err == nil && stat.Mode&unix.S_IFMT != kind {
		err = unix.ENOENT
	}
	if err != nil {
		_ = unix.Close(fd) // only read
	}
	return fd, stat, err
}
