package volumedir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// Dir is the directory with all volumes and snapshots of a node.
type Dir string

const (
	snapshotsDir  = ".snapshots"
	restorePrefix = ".restore-"
)

// Volume returns the directory of a volume.
func (d Dir) Volume(service, name string, number int) string {
	return filepath.Join(string(d), service, name, strconv.Itoa(number))
}

// traversable is the mode of the directories above a volume: the user of an instance may pass them, but not list them.
const traversable = 0o711

// Prepare creates the parent directories of a volume.
func (d Dir) Prepare(service, name string) error {
	return d.makeDirectories(traversable, service, name)
}

// prepareSnapshots creates a private directory for snapshots, and its parents.
func (d Dir) prepareSnapshots(below ...string) error {
	return d.makeDirectories(0o700, append([]string{snapshotsDir}, below...)...)
}

// makeDirectories creates Dir itself, and a path below it with a mode that is independent of the umask. No other
// function creates the directories above volumes and snapshots.
func (d Dir) makeDirectories(mode fs.FileMode, below ...string) error {
	path := string(d)
	if err := makeDirectory(path, traversable); err != nil {
		return err
	}
	for _, name := range below {
		path = filepath.Join(path, name)
		if err := makeDirectory(path, mode); err != nil {
			return err
		}
	}
	return nil
}

// makeDirectory creates a directory. An existing one gets the permissions of mode that it lacks.
func makeDirectory(path string, mode fs.FileMode) error {
	err := os.Mkdir(path, mode)
	if err == nil {
		return errors.Join(os.Chmod(path, mode), durable.SyncDir(filepath.Dir(path)))
	}
	if !errors.Is(err, fs.ErrExist) {
		return err
	}
	info, err := os.Stat(path)
	if err == nil && info.Mode()&mode != mode {
		_ = os.Chmod(path, info.Mode()|mode) // a mounted disk may belong to another user, and works as it is for containers
	}
	return err
}

func (d Dir) snapshotRoot() string { return filepath.Join(string(d), snapshotsDir) }

// snapshotPaths returns the directory of a snapshot, and the one that it has until it is complete.
func (d Dir) snapshotPaths(service, name string) (whole, partial string) {
	dir := filepath.Join(d.snapshotRoot(), service)
	return filepath.Join(dir, name), filepath.Join(dir, "."+name)
}

// Save takes a snapshot. If it exists already, for example after a crash, Save only measures it. live: programs write
// to the volumes during the copy.
func (d Dir) Save(ctx context.Context, s *core.VolumeSnapshot, live bool) ([]core.VolumeCopy, error) {
	whole, partial := d.snapshotPaths(s.Service, s.Name)
	if _, err := os.Lstat(whole); err == nil {
		return d.measureSnapshot(s)
	}
	copies, err := d.copyVolumes(ctx, s, partial, live)
	if err == nil {
		err = durable.Rename(partial, whole)
	}
	if err != nil {
		_ = durable.RemoveTree(partial) // DeletePartial retries; the first error is the one to report
		return nil, err
	}
	return copies, nil
}

func (d Dir) copyVolumes(ctx context.Context, s *core.VolumeSnapshot, to string, live bool) ([]core.VolumeCopy, error) {
	if err := durable.RemoveTree(to); err != nil {
		return nil, err
	}
	if err := d.prepareSnapshots(s.Service, filepath.Base(to)); err != nil {
		return nil, err
	}
	var copies []core.VolumeCopy
	for _, v := range s.Volumes {
		sum, err := copyTree(ctx, d.Volume(s.Service, v.Name, v.Number), filepath.Join(to, v.Name), live)
		if errors.Is(err, fs.ErrNotExist) && !isPresent(d.Volume(s.Service, v.Name, v.Number)) {
			// no instance has created it yet, or the machine is new
			err = os.Mkdir(filepath.Join(to, v.Name), 0o700)
		}
		if err != nil {
			return nil, fmt.Errorf("volume %s: %w", v.Name, err)
		}
		sum.Name, sum.Number = v.Name, v.Number
		copies = append(copies, sum)
	}
	return copies, syncAll(to)
}

func isPresent(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// measureSnapshot returns the sizes of an existing snapshot.
func (d Dir) measureSnapshot(s *core.VolumeSnapshot) ([]core.VolumeCopy, error) {
	whole, _ := d.snapshotPaths(s.Service, s.Name)
	var copies []core.VolumeCopy
	for _, v := range s.Volumes {
		sum, err := measureTree(filepath.Join(whole, v.Name))
		if err != nil {
			return nil, err
		}

		sum.Name, sum.Number = v.Name, v.Number
		copies = append(copies, sum)
	}
	return copies, nil
}

func measureTree(dir string) (sum core.VolumeCopy, err error) {
	var used Tally
	err = Walk(dir, func(f Found) error {
		used.Add(f.Stat)
		if !f.Info.IsDir() {
			sum.Files++
		}
		return nil
	})
	sum.Bytes = used.Bytes
	return sum, err
}

// Remove deletes a snapshot. It returns no error if the snapshot does not exist.
func (d Dir) Remove(service, name string) error {
	whole, partial := d.snapshotPaths(service, name)
	if err := removeData(context.Background(), partial); err != nil {
		return err
	}
	if err := os.Rename(whole, partial); err != nil && !errors.Is(err, fs.ErrNotExist) {
		// a partly deleted snapshot must not keep the final name
		return err
	}
	return removeData(context.Background(), partial)
}

// CheckSnapshot returns an error with CodeNotFound if a snapshot does not exist.
func (d Dir) CheckSnapshot(service, name string) error {
	whole, _ := d.snapshotPaths(service, name)
	if _, err := os.Lstat(whole); err != nil {
		return core.Errorf(core.CodeNotFound, "the snapshot %s of %s is not on this node any more: %w", name, service, err)
	}
	return nil
}

// CheckRestore returns an error if a restore cannot succeed, so that the instance need not stop for it.
func (d Dir) CheckRestore(r *core.VolumeRestore, numbers map[string]int) error {
	if r.Fetched != "" {
		return d.checkFetched(r, numbers)
	}
	if err := d.CheckSnapshot(r.SnapshotService(), r.Snapshot); err != nil {
		return err
	}
	whole, _ := d.snapshotPaths(r.SnapshotService(), r.Snapshot)
	needs := Needs{}
	for _, name := range r.Volumes {
		if err := checkRestorable(d.Volume(r.Service, name, numbers[name])); err != nil {
			return err
		}

		id := core.VolumeID(r.Service, name)
		place, _ := d.placeOf(id)
		used, err := spaceForCopy(filepath.Join(whole, name), place)
		if err != nil {
			return err
		}
		if err := CheckRoom(place, used); err != nil {
			return err
		}
		needs[id] = used.Bytes
	}
	return d.CheckVolumeRoom(needs)
}

func checkRestorable(path string) error {
	return cmp.Or(checkReplaceable(path), checkNotMounted(path), CheckNoMounts(path))
}

func checkNotMounted(path string) error {
	if info, _ := statx(path); info.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 { // it may be missing
		return core.Errorf(core.CodeUnsupported,
			"%s is a mount point, which a restore cannot replace: mount its parent directory instead", path)
	}
	return nil
}

func checkReplaceable(path string) error {
	if info, err := os.Lstat(path); err == nil && !info.IsDir() {
		return core.Errorf(core.CodeUnsupported,
			"%s is a link, which a restore would replace: link or mount its parent directory instead", path)
	}
	return nil
}

// Restore replaces the data of volumes with that of a snapshot, and deletes their former data. A Switch keeps it.
// No instance may use the volumes. Each volume has either all of its old data or all of the snapshot's. After a crash,
// call Restore again. numbers has the current number of each volume.
func (d Dir) Restore(ctx context.Context, r *core.VolumeRestore, numbers map[string]int) error {
	if r.Fetched != "" {
		return d.restoreFetched(ctx, r, numbers)
	}
	whole, _ := d.snapshotPaths(r.SnapshotService(), r.Snapshot)
	for _, name := range r.Volumes {
		staging := d.stagingPath(r, name)
		err := removeData(ctx, staging)
		if err == nil {
			err = d.Prepare(r.Service, name)
		}
		if err == nil {
			_, err = copyTree(ctx, filepath.Join(whole, name), staging, false)
		}
		if err == nil {
			err = syncAll(staging)
		}
		if err != nil {
			for _, name := range r.Volumes {
				err = errors.Join(err, durable.RemoveTree(d.stagingPath(r, name)))
			}
			return fmt.Errorf("volume %s: %w", name, err)
		}
	}
	if err := d.exchangeStaged(r, numbers); err != nil {
		return err
	}
	for _, name := range r.Volumes {
		_ = removeData(ctx, d.stagingPath(r, name)) // the restore has succeeded; DeletePartial retries
	}
	return nil
}

// stagingPath returns the directory for the new data of a volume. After the exchange it has the old data.
func (d Dir) stagingPath(r *core.VolumeRestore, volume string) string {
	return filepath.Join(string(d), r.Service, volume, restorePrefix+r.Name)
}

// replaceDirectory exchanges two directories atomically. If to does not exist, it renames from.
func replaceDirectory(from, to string) error {
	err := unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_EXCHANGE)
	if errors.Is(err, unix.ENOENT) {
		err = os.Rename(from, to)
	}
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS) {
		// for example NFS; after a crash between the steps, the whole restore runs again
		if err = os.Rename(to, from+".old"); err == nil || errors.Is(err, fs.ErrNotExist) {
			err = os.Rename(from, to)
		}
		if err == nil {
			err = durable.RemoveTree(from + ".old")
		}
	}
	if err != nil {
		return fmt.Errorf("put %s in the place of %s: %w", from, to, err)
	}
	return durable.SyncDir(filepath.Dir(to))
}

// DeletePartial deletes partial snapshots and restores that remain after crashes, except those for which isActive
// returns true.
func (d Dir) DeletePartial(isActive func(service, job string) bool) error {
	partial, err := filepath.Glob(filepath.Join(d.snapshotRoot(), "*", ".*"))
	if err != nil {
		return err
	}
	for _, path := range partial {
		if !isActive(filepath.Base(filepath.Dir(path)), strings.TrimPrefix(filepath.Base(path), ".")) {
			err = errors.Join(err, removeData(context.Background(), path))
		}
	}
	staged, globErr := filepath.Glob(filepath.Join(string(d), "*", "*", restorePrefix+"*"))
	for _, path := range staged {
		service := filepath.Base(filepath.Dir(filepath.Dir(path)))
		if !isActive(service, strings.TrimPrefix(filepath.Base(path), restorePrefix)) {
			err = errors.Join(err, removeData(context.Background(), path))
		}
	}
	return errors.Join(err, globErr)
}

// syncAll syncs the whole file system of a directory to disk.
func syncAll(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // only read
	if err := unix.Syncfs(int(f.Fd())); err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	return nil
}
