package volumedir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// fetchedDir has a directory for each transfer from a backup, with its volumes.
const fetchedDir = ".fetched"

func (d Dir) fetchedPath(transfer string) string {
	return filepath.Join(string(d), fetchedDir, transfer)
}

// Fetch lets fill write the volumes of a transfer into an empty directory, and syncs them. needs is their size.
func (d Dir) Fetch(transfer string, needs int64, fill func(dir string) error) error {
	dir := d.fetchedPath(transfer)
	if err := durable.RemoveTree(dir); err != nil {
		return err
	}
	if err := d.CheckRoom(needs); err != nil {
		return err
	}
	if err := d.makeDirectories(0o700, fetchedDir, transfer); err != nil {
		return err
	}
	if err := fill(dir); err != nil {
		return errors.Join(err, durable.RemoveTree(dir))
	}
	return syncAll(dir)
}

// AllFetched returns the transfers that have a directory.
func (d Dir) AllFetched() (transfers []string) {
	entries, _ := os.ReadDir(d.fetchedPath("")) // usually it does not exist
	for _, entry := range entries {
		transfers = append(transfers, entry.Name())
	}
	return transfers
}

// RemoveFetched deletes what is left of a transfer.
func (d Dir) RemoveFetched(transfer string) error { return durable.RemoveTree(d.fetchedPath(transfer)) }

// checkFetched is CheckRestore for fetched data, which needs no more room.
func (d Dir) checkFetched(r *core.VolumeRestore, numbers map[string]int) error {
	for _, name := range r.Volumes {
		if info, err := os.Lstat(filepath.Join(d.fetchedPath(r.Fetched), name)); err != nil || !info.IsDir() {
			return core.Errorf(core.CodeNotFound, "the fetched data has no directory for volume %s", name)
		}
		if err := checkRestorable(d.Volume(r.Service, name, numbers[name])); err != nil {
			return err
		}
	}
	return nil
}

// restoreFetched is Restore for fetched data, which is moved and not copied.
func (d Dir) restoreFetched(ctx context.Context, r *core.VolumeRestore, numbers map[string]int) error {
	staged := *r
	staged.Volumes = nil
	for _, name := range r.Volumes {
		isInPlace, err := d.stageFetched(ctx, r, name, d.Volume(r.Service, name, numbers[name]))
		if err != nil {
			return fmt.Errorf("volume %s: %w", name, err)
		}
		if !isInPlace {
			staged.Volumes = append(staged.Volumes, name)
		}
	}
	if err := d.exchangeStaged(&staged, numbers); err != nil {
		return err
	}
	for _, name := range r.Volumes {
		_ = removeData(ctx, d.stagingPath(r, name)) // the restore has succeeded; DeletePartial retries
	}
	return nil
}

// stageFetched moves a fetched volume beside the one that it replaces. It notes the inode first: after a crash, that
// says which of the two directories has the fetched data.
func (d Dir) stageFetched(ctx context.Context, r *core.VolumeRestore, name, volume string) (isInPlace bool, err error) {
	fetched, staging := filepath.Join(d.fetchedPath(r.Fetched), name), d.stagingPath(r, name)
	note := fetched + ".inode"
	if !isPresent(fetched) {
		inode, err := os.ReadFile(note)
		if err == nil && string(inode) != inodeOf(volume) && string(inode) != inodeOf(staging) {
			err = errors.New("the fetched data is gone")
		}
		return string(inode) == inodeOf(volume), err
	}
	err = errors.Join(d.Prepare(r.Service, name), durable.RemoveTree(staging),
		durable.WriteFile(note, []byte(inodeOf(fetched)), 0o600))
	if err == nil {
		err = durable.Rename(fetched, staging)
	}
	if !errors.Is(err, unix.EXDEV) {
		return false, err
	}
	if _, err := copyTree(ctx, fetched, staging, false); err != nil { // the service has a disk of its own
		return false, errors.Join(err, durable.RemoveTree(staging))
	}
	return false, syncAll(staging)
}

// inodeOf returns the inode of a file as text; "0" if it does not exist.
func inodeOf(path string) string {
	var stat unix.Stat_t
	_ = unix.Lstat(path, &stat)
	return strconv.FormatUint(stat.Ino, 10)
}

// holeBlock is the smallest hole that DigHoles makes.
const holeBlock = 64 << 10

// DigHoles frees the blocks of zeros in the files below a directory. It omits programs, which would lose their
// capabilities.
func DigHoles(ctx context.Context, dir string) error {
	return Walk(dir, func(f Found) error {
		isData := f.Info.Mode().IsRegular() && f.Info.Mode()&0o111 == 0
		if !isData || f.Info.Size() < holeBlock {
			return nil
		}

		err := digHoles(ctx, f.Path)
		if errors.Is(err, fs.ErrPermission) || errors.Is(err, errors.ErrUnsupported) {
			return nil // the file is right without holes, too
		}
		return errors.Join(err, os.Chtimes(f.Path, time.Time{}, f.Info.ModTime()))
	})
}

func digHoles(ctx context.Context, path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // its content is unchanged
	block, zeros := make([]byte, holeBlock), make([]byte, holeBlock)
	for offset := int64(0); err == nil && ctx.Err() == nil; offset += holeBlock {
		if _, err = f.ReadAt(block, offset); err == nil && bytes.Equal(block, zeros) {
			err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, holeBlock)
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return errors.Join(err, ctx.Err())
}
