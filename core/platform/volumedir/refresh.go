package volumedir

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// directoriesFile is in a partial snapshot between two passes. It has what the first one has noted.
const directoriesFile = ".directories"

// Refresh creates a partial snapshot, or brings it up to date. It writes only what differs, and does not sync. Programs
// may write meanwhile; the copy is exact after a pass during which they did not.
//
// since must be a mark from before the previous pass began, or zero:
//
//	first := NewMark; Refresh(Mark{}); second := NewMark; Refresh(first); freeze; Refresh(second); thaw; Complete
//
// After an error, the partial snapshot is deleted. If the snapshot is complete already, Refresh only measures it.
func (d Dir) Refresh(ctx context.Context, s *core.VolumeSnapshot, since Mark) ([]core.VolumeCopy, error) {
	whole, partial := d.snapshotPaths(s.Service, s.Name)
	if isPresent(whole) {
		return d.measureSnapshot(s)
	}
	copies, err := d.refreshVolumes(ctx, s, partial, since.validated())
	if err != nil {
		_ = durable.RemoveTree(partial) // DeletePartial retries; the first error is the one to report
		return nil, err
	}
	return copies, nil
}

// Complete syncs the partial snapshot that Refresh has written, and gives it its final name. It does nothing if that is
// done.
func (d Dir) Complete(s *core.VolumeSnapshot) error {
	whole, partial := d.snapshotPaths(s.Service, s.Name)
	if isPresent(whole) {
		return durable.SyncDir(filepath.Dir(whole))
	}
	if err := os.Remove(filepath.Join(partial, directoriesFile)); err != nil {
		return fmt.Errorf("the snapshot %s of %s has no finished copy: %w", s.Name, s.Service, err)
	}
	if err := syncAll(partial); err != nil {
		return err
	}
	return durable.Rename(partial, whole)
}

func (d Dir) refreshVolumes(ctx context.Context, s *core.VolumeSnapshot, to string, since Mark,
) ([]core.VolumeCopy, error) {
	if err := d.prepareSnapshots(s.Service, filepath.Base(to)); err != nil {
		return nil, err
	}
	// The file is missing during a pass, so the pass after an interrupted one compares everything.
	list := filepath.Join(to, directoriesFile)
	r := &refresher{since: since}
	if durable.ReadJSON(list, &r.known) != nil {
		r.known = nil
	}
	if err := os.RemoveAll(list); err != nil {
		return nil, err
	}
	var copies []core.VolumeCopy
	for _, v := range s.Volumes {
		r.sum = core.VolumeCopy{Name: v.Name, Number: v.Number}
		if err := r.refreshTree(ctx, d.Volume(s.Service, v.Name, v.Number), filepath.Join(to, v.Name)); err != nil {
			return nil, fmt.Errorf("volume %s: %w", v.Name, err)
		}
		copies = append(copies, r.sum)
	}
	slices.Sort(r.seen)
	data, err := json.Marshal(r.seen)
	if err != nil {
		return nil, err
	}
	return copies, os.WriteFile(list, data, 0o600)
}

// refresher is one pass that makes a copy equal to its source. It preserves what copier preserves.
type refresher struct {
	since       Mark
	known, seen []uint64 // like Mark.Noted: of the previous pass, and of this one
	blocks      blockWriter

	// for a Mirror, which knows its directories itself:
	mirror  *Mirror
	journal *Journal
	only    named
	isAhead bool              // programs write, and another pass follows
	visited map[string]uint64 // becomes Mirror.sources
	grown   int64             // bytes, unless only is nil

	// for the current volume:
	to    string
	links map[inode]string // copies of files with several hard links
	taken map[inode]bool   // copies with several hard links that belong to a file of the source
	sum   core.VolumeCopy
}

func (r *refresher) refreshTree(ctx context.Context, from, to string) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	root, err := openTree(from)
	if errors.Is(err, fs.ErrNotExist) && !isPresent(from) { // no instance has created it yet, or the machine is new
		r.journal.forget()
		return errors.Join(durable.RemoveTree(to), os.Mkdir(to, 0o700))
	}
	if err != nil {
		return err
	}
	defer func() { _ = root.dir.Close() }() // only read

	r.to, r.links, r.taken = to, map[inode]string{}, map[inode]bool{}
	return WhileRoomLasts(ctx, filepath.Dir(to), func(ctx context.Context) error {
		return r.refreshEntry(ctx, root, to, Mark{}, r.only)
	})
}

// refreshEntry updates the copy of an entry of any type. since is the mark that is valid in the entry's directory.
func (r *refresher) refreshEntry(ctx context.Context, from entry, to string, since Mark, only named) error {
	stat, err := from.stat()
	if err == nil {
		switch fileType(stat) {
		case unix.S_IFDIR:
			err = r.refreshDirectory(ctx, from, to, stat, only)
		case unix.S_IFREG:
			err = r.refreshFile(ctx, from, to, stat, since)
		case unix.S_IFSOCK:
			err = errGone
		default:
			err = r.refreshSpecial(from, to, stat, since)
		}
	}
	if errors.Is(err, errGone) {
		return r.remove(from, to)
	}
	return err
}

// remove deletes the copy of an entry that is gone.
func (r *refresher) remove(from entry, to string) error {
	r.journal.note(from.path, true)
	var stat syscall.Stat_t
	if err := syscall.Lstat(to, &stat); errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	size := usedBytes(&stat)
	if r.only != nil && fileType(&stat) == unix.S_IFDIR {
		size, _ = Size(to) // the next walk corrects it
	}
	r.grown -= size
	return durable.RemoveTree(to)
}

// findCopy returns the existing copy of an entry, or nil. It deletes a copy of another type.
func findCopy(path string, source *syscall.Stat_t) (*syscall.Stat_t, error) {
	var stat syscall.Stat_t
	err := syscall.Lstat(path, &stat)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, &fs.PathError{Op: "stat", Path: path, Err: err}
	case fileType(&stat) != fileType(source):
		return nil, durable.RemoveTree(path)
	}
	return &stat, nil
}

// isCurrent reports whether the times say that a copy needs no update.
func isCurrent(copied, source *syscall.Stat_t, since Mark) bool {
	return copied != nil && since.isAfter(source) && copied.Size == source.Size && copied.Mtim == source.Mtim
}

func (r *refresher) refreshDirectory(ctx context.Context, from entry, to string, stat *syscall.Stat_t, only named,
) error {
	dir, err := from.open(stat)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // only read

	copied, err := findCopy(to, stat)
	switch {
	case err != nil:
	case copied == nil:
		err = os.Mkdir(to, 0o700)
	case copied.Mode&0o700 != 0o700:
		err = os.Chmod(to, 0o700)
	}
	if err != nil {
		return err
	}

	since := r.since
	if !r.enter(dir, from, stat) || copied == nil {
		since, only = Mark{}, nil
	}
	if !since.isAfter(stat) {
		r.journal.note(from.path, copied == nil)
		if err := copyDirectoryNoCOW(to, dir); err != nil {
			return err
		}
		if copied != nil && only == nil { // else the deleted entries are named
			if err := r.deleteExtra(ctx, from, dir, to); err != nil {
				return err
			}
		}
	}

	err = forEachNamed(ctx, dir, only, func(name string) error {
		return Reach(filepath.Join(to, name), func(to string) error {
			return r.refreshEntry(ctx, from.child(dir, name), to, since, only[name])
		})
	})
	if err != nil {
		return err
	}

	if r.mirror != nil {
		r.visited[from.path] = stat.Ino
	}
	return replaceMetadata(to, stat, dir) // last, because new entries change the directory's times
}

// enter reports whether the copy of a directory has come from that directory, so that ctimes count in it.
func (r *refresher) enter(dir *os.File, from entry, stat *syscall.Stat_t) bool {
	if r.mirror != nil {
		return r.mirror.enter(dir, from.path, stat)
	}

	id := directoryID(filepath.Join(r.to, from.path), stat)
	r.seen = append(r.seen, id)
	return isNoted(r.known, id)
}

// deleteExtra deletes the entries of a copied directory that its source does not have.
func (r *refresher) deleteExtra(ctx context.Context, from entry, source *os.File, to string) error {
	copied, err := os.Open(to)
	if err != nil {
		return err
	}
	defer func() { _ = copied.Close() }() // only read
	return forEachName(ctx, copied, func(name string) error {
		_, err := from.child(source, name).stat()
		if errors.Is(err, errGone) {
			return r.remove(from.child(source, name), filepath.Join(to, name))
		}
		return err
	})
}

// errLinked ends a pass over named entries: only a walk finds the other names of a file.
var errLinked = errors.New("a file with several names has changed")

func (r *refresher) refreshFile(ctx context.Context, from entry, to string, stat *syscall.Stat_t, since Mark) error {
	copied, err := findCopy(to, stat)
	if err != nil {
		return err
	}

	since = r.mirror.markOf(from.path, since)
	if isCurrent(copied, stat, since) && r.hasLateWrite(ctx, from, to, *stat) {
		since = Mark{}
	}

	if isLinked := stat.Nlink > 1 || copied != nil && copied.Nlink > 1; isLinked {
		if !isCurrent(copied, stat, since) || copied.Nlink > stat.Nlink {
			r.journal.forget()
			if r.only != nil {
				return errLinked
			}
		} else if r.only != nil {
			return nil
		}
	}

	if first, linked := r.links[inode{stat.Dev, stat.Ino}]; linked && stat.Nlink > 1 {
		r.sum.Files++
		return Reach(first, func(first string) error { return r.replaceLink(first, to, copied) })
	}
	if copied != nil && copied.Nlink > 1 {
		id := inode{copied.Dev, copied.Ino}
		if r.taken[id] { // the source has split a hard link: a write in place would overwrite the other file
			if err := os.Remove(to); err != nil {
				return err
			}
			copied = nil
			r.journal.forget()
		}
		r.taken[id] = true
	}
	if !isCurrent(copied, stat, since) {
		if err := r.writeFile(ctx, from, to, stat, copied != nil); err != nil {
			return err
		}
		r.journal.note(from.path, copied == nil)
		if r.only != nil && r.mirror.written != nil {
			r.mirror.written[from.path] = r.mirror.since
		}
		r.grown += usedBytes(stat) - usedBytes(copied)
	}
	if stat.Nlink > 1 {
		r.links[inode{stat.Dev, stat.Ino}] = filepath.Join(r.to, from.path)
	}
	r.sum.Files++
	r.sum.Bytes += usedBytes(stat)
	return nil
}

// hasLateWrite compares a file with its copy, if it was unsettled when a pass last read it.
func (r *refresher) hasLateWrite(ctx context.Context, from entry, to string, stat syscall.Stat_t) bool {
	if !isNoted(r.known, unsettledID(&stat)) {
		return false
	}
	source, err := from.open(&stat)
	if err != nil {
		return true // writeFile reports it
	}
	defer func() { _ = source.Close() }() // only read

	if mayHaveWriter(source) {
		r.seen = append(r.seen, unsettledID(&stat))
		if r.isAhead { // the last pass must read it anyway
			return false
		}
	}

	copied, err := os.Open(to)
	if err != nil {
		return true
	}
	defer func() { _ = copied.Close() }() // only read
	return !r.blocks.isEqual(ctx, copied, source, stat.Size)
}

// replaceLink makes to a hard link of first. copied describes to, if that exists.
func (r *refresher) replaceLink(first, to string, copied *syscall.Stat_t) error {
	var stat syscall.Stat_t
	if syscall.Lstat(first, &stat) != nil || fileType(&stat) != unix.S_IFREG {
		return errGone // the directory listed that name twice, and it was replaced in between
	}
	if copied != nil {
		if copied.Ino == stat.Ino {
			return nil
		}
		if err := os.Remove(to); err != nil {
			return err
		}
	}
	r.journal.forget()
	return os.Link(first, to)
}

func (r *refresher) writeFile(ctx context.Context, from entry, to string, stat *syscall.Stat_t, exists bool) error {
	source, err := from.open(stat)
	if err != nil {
		return err
	}
	defer func() { _ = source.Close() }() // only read
	if exists {
		if err := os.Chmod(to, 0o600); err != nil {
			return err
		}
	}
	file, err := os.OpenFile(to, os.O_RDWR|os.O_CREATE|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return err
	}
	err = r.writeContent(ctx, file, source, stat, exists)
	if err := errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("copy %s: %w", from.path, err)
	}
	return replaceMetadata(to, stat, source)
}

func (r *refresher) writeContent(ctx context.Context, to, from *os.File, stat *syscall.Stat_t, exists bool) error {
	if err := copyNoCOW(to, from); err != nil {
		return err
	}
	if err := to.Truncate(stat.Size); err != nil {
		return err
	}

	// The kernel waits for all writes that have begun before it shares blocks.
	if unix.IoctlFileClone(int(to.Fd()), int(from.Fd())) == nil {
		return nil
	}

	if isUnsettled(from, stat) {
		r.seen = append(r.seen, unsettledID(stat))
	}
	if exists {
		return r.blocks.update(ctx, to, from, stat.Size)
	}
	_, err := copyData(ctx, to, from)
	return err
}

// refreshSpecial updates the copy of a symbolic link, a named pipe or a device.
func (r *refresher) refreshSpecial(from entry, to string, stat *syscall.Stat_t, since Mark) error {
	copied, err := findCopy(to, stat)
	if err != nil {
		return err
	}
	if !isCurrent(copied, stat, since) {
		r.journal.note(from.path, true)
		if err := os.RemoveAll(to); err != nil {
			return err
		}
		if err := createSpecial(from, to, stat); err != nil {
			return err
		}
		if err := replaceMetadata(to, stat, nil); err != nil {
			return err
		}
	}
	r.sum.Files++
	return nil
}

func createSpecial(from entry, to string, stat *syscall.Stat_t) error {
	if fileType(stat) != unix.S_IFLNK {
		return copyNode(from.path, to, stat)
	}
	target, err := from.readLink()
	if err != nil {
		return err
	}
	return os.Symlink(target, to)
}

// replaceMetadata is copyMetadata for a copy that may have extended attributes: from an earlier pass, or inherited from
// the default ACL of its directory.
func replaceMetadata(to string, stat *syscall.Stat_t, from *os.File) error {
	size, err := unix.Llistxattr(to, nil)
	var list []byte
	if err == nil && size > 0 {
		list = make([]byte, size)
		_, err = unix.Llistxattr(to, list)
	}
	if err != nil && !errors.Is(err, unix.ENOTSUP) {
		return fmt.Errorf("extended attributes of %s: %w", to, err)
	}
	for _, name := range splitNames(list) {
		if name == "security.selinux" { // every file must have a label
			continue
		}
		if err := unix.Lremovexattr(to, name); err != nil && !errors.Is(err, unix.ENODATA) {
			return fmt.Errorf("extended attribute %s of %s: %w", name, to, err)
		}
	}
	return copyMetadata(to, stat, from)
}
