package volumedir

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/sdk/kit/durable"
)

// The restore of a source only renames what the source has, so it can lose nothing. It keeps the directory itself,
// which may be a mount point. Its work directory is on the same mount, and has these entries.
const (
	workFetching = "fetching" // restic writes there
	workNew      = "new"      // what the source gets
	workLeaving  = "leaving"  // a part of what the source had
	workReplaced = "replaced" // all that it had, with the owner and the mode of its directory
	workChanged  = "changed"  // what it had got, if a program has changed that before the restore was undone
)

// workPrefix begins the name of a work directory in or beside a source.
const workPrefix = ".instar-restore-"

// SourceFetch describes the data that a source gets.
type SourceFetch struct {
	Transfer     string
	Source       string // without symbolic links; it need not exist
	MayUseParent bool   // the node allows the directory above it, too
	Bytes        int64
	Directory    string                 // the name under which Fill writes the data
	Fill         func(dir string) error // dir is below /proc, and valid while it runs
}

// replacement is the stored progress of the restore of a source.
type replacement struct {
	Source  string `json:"source"`
	Work    string `json:"work"`
	Created bool   `json:"created,omitempty"` // the source exists only because Work is in it
	Done    bool   `json:"done,omitempty"`
	// KeepsWork: Work stays until EndTransfer. Before level 13, it was deleted when the source had its data.
	KeepsWork bool `json:"keeps_work,omitempty"`
	// WasMissing: the source did not exist. FormerUse is nil until the restore records its use.
	WasMissing bool       `json:"was_missing,omitempty"`
	FormerUse  *formerUse `json:"former_use,omitempty"`
}

func (d Dir) replacementFile(transfer string) string {
	return filepath.Join(d.fetchedPath(transfer), ".source.json")
}

func (d Dir) readReplacement(transfer string) (r replacement, err error) {
	data, err := os.ReadFile(d.replacementFile(transfer))
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	return r, err
}

func (d Dir) writeReplacement(transfer string, r replacement) error {
	data, _ := json.Marshal(r) // never fails
	return durable.WriteFile(d.replacementFile(transfer), data, 0o600)
}

// FetchSource puts the new data of a source into a work directory, and syncs it. EndTransfer deletes it.
func (d Dir) FetchSource(f SourceFetch) error {
	if err := d.EndTransfer(f.Transfer); err != nil {
		return err
	}
	if err := CheckRoom(NearestExisting(f.Source), Usage{Bytes: f.Bytes}); err != nil {
		return err
	}

	r := d.planReplacement(&f)
	r.WasMissing = !isPresent(f.Source)
	if err := d.makeDirectories(0o700, fetchedDir, f.Transfer); err != nil {
		return err
	}
	if err := d.writeReplacement(f.Transfer, r); err != nil {
		return err
	}

	work, err := pinWork(r.Work, true)
	if err != nil {
		return err
	}
	defer work.close()

	if err := os.MkdirAll(work.path(workFetching), 0o700); err != nil {
		return err
	}
	if err := f.Fill(work.path(workFetching)); err != nil {
		return err
	}

	fetched := work.path(filepath.Join(workFetching, filepath.Base(f.Directory)))
	if info, err := os.Lstat(fetched); err != nil || !info.IsDir() {
		return fmt.Errorf("the fetched data has no directory %q", f.Directory)
	}
	if err := os.Rename(fetched, work.path(workNew)); err != nil {
		return err
	}
	return syncAll(work.path("."))
}

// EndTransfer is RemoveFetched, and also deletes the data that a transfer has fetched for a source.
func (d Dir) EndTransfer(transfer string) error {
	r, err := d.readReplacement(transfer)
	if err == nil {
		err = r.removeWork()
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return d.RemoveFetched(transfer)
}

// planReplacement chooses a work directory that the node allows. If possible, the service does not see it.
func (d Dir) planReplacement(f *SourceFetch) replacement {
	place, parent := NearestExisting(f.Source), filepath.Dir(f.Source)
	if f.MayUseParent && canRename(place, NearestExisting(parent)) {
		return replacement{Source: f.Source, Work: filepath.Join(parent, workPrefix+f.Transfer)}
	}

	own, err := filepath.Abs(filepath.Dir(string(d)))
	if err == nil {
		own, err = filepath.EvalSymlinks(own)
	}
	if err == nil && canRename(place, own) {
		return replacement{Source: f.Source, Work: filepath.Join(own, filepath.Base(string(d))+".sources", f.Transfer)}
	}
	return replacement{Source: f.Source, Work: filepath.Join(f.Source, workPrefix+f.Transfer), Created: place != f.Source}
}

// canRename reports whether files can move between two directories. The kernel compares mounts before it looks for
// the file.
func canRename(from, to string) bool {
	var a, b unix.Stat_t
	isSameDevice := unix.Stat(from, &a) == nil && unix.Stat(to, &b) == nil && a.Dev == b.Dev
	err := unix.Rename(filepath.Join(from, workPrefix), filepath.Join(to, workPrefix))
	return isSameDevice && errors.Is(err, unix.ENOENT)
}

// ReplaceSource gives a source its fetched data, with the owner and the mode of the directory. It returns where the
// former files are; empty: there were none. After a crash, call it again. If a move fails, it undoes the others.
func (d Dir) ReplaceSource(ctx context.Context, transfer, source string) (aside string, err error) {
	r, err := d.replaceSource(ctx, transfer, source)
	if err != nil {
		return "", d.AbortSource(transfer, err)
	}

	if replaced := filepath.Join(r.Work, workReplaced); !isBare(replaced) {
		return replaced, nil
	}
	return "", nil
}

func (d Dir) replaceSource(ctx context.Context, transfer, source string) (replacement, error) {
	r, err := d.readReplacement(transfer)
	switch {
	case err != nil:
		return r, fmt.Errorf("the fetched data is gone: %w", err)
	case r.Source != source:
		return r, fmt.Errorf("the data was fetched for %s, and the source is %s now", r.Source, source)
	case r.Done && !r.KeepsWork:
		return r, nil
	}

	// Only the directories say whether that is done, because UndoSource writes no file.
	if err := r.exchange(ctx); err != nil {
		return r, err
	}
	r.Done, r.KeepsWork = true, true
	return r, d.writeReplacement(transfer, r)
}

func (r *replacement) exchange(ctx context.Context) error {
	work, err := pinWork(r.Work, false)
	if err != nil {
		return err
	}
	defer work.close()
	fetched, err := os.Open(work.path(workNew))
	if err != nil {
		return fmt.Errorf("the fetched data is gone: %w", err)
	}
	defer func() { _ = fetched.Close() }() // only read

	source, err := pin(r.Source, 0o700)
	if err != nil {
		return err
	}
	defer source.close()

	if err := r.moveOut(ctx, source, work); err != nil {
		return err
	}
	return moveIn(fetched, source)
}

// moveOut sets the files of the source aside, unless that is done.
func (r *replacement) moveOut(ctx context.Context, source, work pinned) error {
	if isPresent(work.path(workReplaced)) {
		return nil
	}
	if err := checkMovable(ctx, r.Source); err != nil {
		return err
	}

	if err := os.MkdirAll(work.path(workLeaving), 0o700); err != nil {
		return err
	}
	if err := moveEntries(source.path("."), work.path(workLeaving)); err != nil {
		return err
	}
	if err := copyOwnership(source.path("."), work.path(workLeaving)); err != nil {
		return err
	}
	return durable.Rename(work.path(workLeaving), work.path(workReplaced))
}

func moveIn(fetched *os.File, source pinned) error {
	var stat syscall.Stat_t
	if err := syscall.Fstat(int(fetched.Fd()), &stat); err != nil {
		return err
	}
	if err := moveEntries(fetched.Name(), source.path(".")); err != nil {
		return err
	}
	if err := copyMetadata(source.path("."), &stat, fetched); err != nil {
		return err
	}
	return source.Sync()
}

// moveEntries moves the data of one directory into another. It replaces no file.
func moveEntries(from, to string) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}

	for _, entry := range entries {
		name := entry.Name()
		if !isData(from, name) {
			continue
		}
		if !entry.IsDir() && isPresent(to+"/"+name) { // a directory can replace only an empty one
			return fmt.Errorf("another program has created %q", name)
		}
		if err := unix.Rename(from+"/"+name, to+"/"+name); err != nil {
			return fmt.Errorf("move %q: %w", name, err)
		}
	}
	return errors.Join(durable.SyncDir(to), durable.SyncDir(from))
}

// isData reports whether an entry of a source belongs to its service.
func isData(dir, name string) bool {
	isOfNewDisk := name == "lost+found" && IsEmpty(dir+"/"+name)
	return !isOfNewDisk && !strings.HasPrefix(name, workPrefix)
}

// removeWork deletes what came from the backup, and directories that are empty. It never deletes former files.
func (r *replacement) removeWork() error {
	work, err := pinWork(r.Work, false)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer work.close()

	for _, name := range []string{workFetching, workNew} {
		if err := durable.RemoveTree(work.path(name)); err != nil {
			return err
		}
	}

	mayBeEmpty := []string{work.path(workLeaving), work.path(workReplaced), work.path(workChanged), r.Work}
	if r.Created && !r.Done {
		mayBeEmpty = append(mayBeEmpty, r.Source)
	}
	for _, dir := range mayBeEmpty {
		_ = unix.Rmdir(dir) // it fails if there are files
	}
	return nil
}

// pinned is an open directory. Its paths stay in it, even if a service replaces a parent with a symbolic link.
type pinned struct{ *os.File }

func (p pinned) path(name string) string {
	return fmt.Sprintf("/proc/%d/fd/%d/%s", os.Getpid(), p.Fd(), name)
}

func (p pinned) close() { _ = p.Close() } // only read

// pin opens an absolute path, and follows no symbolic link. Unless mode is 0, it creates missing directories.
func pin(dir string, mode uint32) (pinned, error) {
	fd, err := openBelowRoot(dir, mode, unix.O_RDONLY)
	if err != nil {
		return pinned{}, &fs.PathError{Op: "open", Path: dir, Err: err}
	}
	return pinned{os.NewFile(uintptr(fd), dir)}, nil
}

func openBelowRoot(dir string, mode uint32, access int) (int, error) {
	flags := access | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
	if dir == filepath.Dir(dir) {
		return unix.Open(dir, flags, 0)
	}

	parentMode := uint32(0o755) // the user of a process must get through
	if mode == 0 {
		parentMode = 0
	}
	parent, err := openBelowRoot(filepath.Dir(dir), parentMode, unix.O_PATH)
	if err != nil {
		return 0, err
	}
	defer func() { _ = unix.Close(parent) }() // only a path

	name := filepath.Base(dir)
	fd, err := unix.Openat(parent, name, flags, 0)
	if !errors.Is(err, unix.ENOENT) || mode == 0 {
		return fd, err
	}
	if err := unix.Mkdirat(parent, name, mode); err != nil && !errors.Is(err, unix.EEXIST) {
		return 0, err
	}
	return unix.Openat(parent, name, flags, 0)
}

// pinWork opens a work directory, which no other user may have made.
func pinWork(dir string, creates bool) (pinned, error) {
	var mode uint32
	if creates {
		mode = 0o700
	}
	work, err := pin(dir, mode)
	if err == nil && durable.Owner(work.path(".")) != os.Geteuid() {
		work.close()
		return pinned{}, fmt.Errorf("%s does not belong to the user of instard", dir)
	}
	return work, err
}
