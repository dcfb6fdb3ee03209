package volumedir

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/sdk/kit/durable"
)

// renameTime is how much later than its former directory a renamed entry may get its ctime.
const renameTime = 50 * time.Millisecond

// formerUse is the record of a use, as it was before a restore.
type formerUse struct {
	Name    string `json:"name"` // of its file
	Existed bool   `json:"existed"`
	Content []byte `json:"content"`
}

// WriteRestoredUse is WriteUse for a source that ReplaceSource has filled. UndoSource takes it back, or instances would
// start on a directory that they had to refuse before, such as a new and empty disk (I11).
func (d Dir) WriteRestoredUse(transfer string, u *Use) error {
	r, err := d.readReplacement(transfer)
	if err != nil {
		return err
	}

	if r.FormerUse == nil {
		content, err := os.ReadFile(d.UseFile(u))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		r.FormerUse = &formerUse{Name: filepath.Base(d.UseFile(u)), Existed: err == nil, Content: content}
		if err := d.writeReplacement(transfer, r); err != nil {
			return err
		}
	}
	return d.WriteUse(u)
}

func (d Dir) restoreUse(former *formerUse) error {
	path := filepath.Join(d.usesRoot(), former.Name)
	current, err := os.ReadFile(path)
	switch {
	case !former.Existed:
		return errors.Join(durable.RemoveTree(path), durable.SyncDir(d.usesRoot()))
	case err == nil && bytes.Equal(current, former.Content): // the disk may be full
		return nil
	}
	return durable.WriteFile(path, former.Content, 0o600)
}

// ErrMixed is the cause of an error after which a source may have a part of its former and of its restored files.
var ErrMixed = errors.New("the restore is not undone")

// AbortSource is UndoSource after an error. It returns that error, with the state of the source.
func (d Dir) AbortSource(transfer string, cause error) error {
	if _, err := os.Lstat(d.replacementFile(transfer)); errors.Is(err, fs.ErrNotExist) {
		return cause // nothing was fetched
	}

	changed, err := d.UndoSource(transfer)
	switch {
	case err != nil:
		return fmt.Errorf("%w; %w: %w", cause, ErrMixed, err)
	case changed != "":
		return fmt.Errorf("%w; files that have changed during the restore are in %s", cause, changed)
	}
	return fmt.Errorf("the directory is unchanged: %w", cause)
}

// UndoSource gives a source its former files back, wherever ReplaceSource has stopped. It only renames, so it works on
// a full disk. After a crash, call it again; after EndTransfer, it is too late.
//
// If a program has changed the restored files meanwhile, they are set aside, and changed says where (I15).
func (d Dir) UndoSource(transfer string) (changed string, err error) {
	r, err := d.readReplacement(transfer)
	if err != nil {
		return "", fmt.Errorf("the record of the restore cannot be read: %w", err)
	}

	if r.FormerUse != nil {
		if err := d.restoreUse(r.FormerUse); err != nil {
			return "", err
		}
	}
	if err := r.moveBack(); err != nil {
		return "", fmt.Errorf("former files of %s are left in %s: %w", r.Source, r.Work, err)
	}

	// A service would start in an empty directory.
	if r.WasMissing {
		_ = r.removeWork()       // it may be in the source; EndTransfer retries
		_ = unix.Rmdir(r.Source) // it fails if there are files
	}
	if changed := filepath.Join(r.Work, workChanged); !isBare(changed) {
		return changed, nil
	}
	return "", nil
}

// moveBack undoes moveIn and moveOut.
func (r *replacement) moveBack() error {
	work, err := pinWork(r.Work, false)
	if r.WasMissing && errors.Is(err, fs.ErrNotExist) { // an earlier call has removed it
		return nil
	}
	if err != nil {
		return err
	}
	defer work.close()
	if !isPresent(work.path(workReplaced)) && isBare(work.path(workLeaving)) {
		return nil
	}

	source, err := pin(r.Source, 0)
	if err != nil {
		return err
	}
	defer source.close()

	if isPresent(work.path(workReplaced)) {
		if err := takeOutRestored(source, work); err != nil {
			return err
		}
	}
	return moveEntries(work.path(workLeaving), source.path("."))
}

// takeOutRestored undoes moveIn. It leaves the source as moveOut does before its last step.
func takeOutRestored(source, work pinned) error {
	to := work.path(workNew)
	if !isPresent(work.path(workChanged)) && hasChangedSince(source.path("."), to) {
		if err := durable.Rename(to, work.path(workChanged)); err != nil {
			return err
		}
	}
	if isPresent(work.path(workChanged)) {
		to = work.path(workChanged)
	}

	if err := moveEntries(source.path("."), to); err != nil {
		return err
	}
	if err := copyOwnership(work.path(workReplaced), source.path(".")); err != nil {
		return err
	}
	return durable.Rename(work.path(workReplaced), work.path(workLeaving))
}

// hasChangedSince reports whether an entry of a source may have changed since the last one came from the directory
// origin.
func hasChangedSince(source, origin string) bool {
	var moved syscall.Stat_t
	if syscall.Lstat(origin, &moved) != nil {
		return true
	}

	limit, errChanged := moved.Ctim.Nano()+renameTime.Nanoseconds(), errors.New("changed")
	return Walk(source, func(f Found) error {
		isRestored := f.Name != "." && !strings.HasPrefix(f.Name, workPrefix)
		if isRestored && f.Stat.Ctim.Nano() > limit {
			return errChanged
		}
		return nil
	}) != nil
}

// copyOwnership gives a directory the owner, the mode and the extended attributes of another one, and no other
// attributes.
func copyOwnership(from, to string) error {
	model, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = model.Close() }() // only read
	var stat syscall.Stat_t
	if err := syscall.Fstat(int(model.Fd()), &stat); err != nil {
		return err
	}

	target, err := os.Open(to)
	if err != nil {
		return err
	}
	defer func() { _ = target.Close() }() // only read
	err = forEachAttribute(target, func(name string, _ []byte) error {
		if _, err := unix.Fgetxattr(int(model.Fd()), name, nil); errors.Is(err, unix.ENODATA) {
			return unix.Fremovexattr(int(target.Fd()), name)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return copyMetadata(to, &stat, model)
}

// isBare reports whether a directory is missing, or known to have no entry at all.
func isBare(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	defer func() { _ = f.Close() }() // only read

	_, err = f.Readdirnames(1)
	return errors.Is(err, io.EOF)
}
