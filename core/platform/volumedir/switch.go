package volumedir

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// The staging directory of a Switch has these entries. It never has the data that is replaced.
const (
	stagedCopy = "data"       // the copy of a volume snapshot
	stagedNote = "ready.json" // a successor
)

// Switch restores volumes by renames, so the data that it replaces needs no room and no time.
//
// Run first renames all volumes into the snapshot Restore.Saved. Only then does it rename the new directories into
// their places. So the volumes are all old, or all new, or one is missing. No service starts without a volume, even if
// the leader gives up the restore while this node is down.
type Switch struct {
	Dir     Dir
	Restore *core.VolumeRestore // as Local returns it
	Numbers map[string]int      // the current number of each volume
}

// successor is the prepared directory that takes the place of a volume.
type successor struct {
	Path  string `json:"path"`  // relative to Dir
	Birth string `json:"birth"` // recognises it after the rename
}

// switched has the three places of one volume.
type switched struct {
	name              string
	next, live, aside string
	birth             string // of next
}

func (s Switch) live(name string) string {
	return s.Dir.Volume(s.Restore.Service, name, s.Numbers[name])
}

// origin returns the fetched data of a volume, or its directory in the snapshot to restore.
func (s Switch) origin(name string) string {
	if s.Restore.Fetched != "" {
		return filepath.Join(s.Dir.fetchedPath(s.Restore.Fetched), name)
	}
	return s.Dir.InSnapshot(s.Restore.SnapshotService(), s.Restore.Snapshot, name)
}

// IsPossible reports whether all volumes can be renamed into a snapshot. Those on a disk of their own cannot.
func (s Switch) IsPossible() bool {
	return !slices.ContainsFunc(s.Restore.Volumes, func(name string) bool { return !s.canRename(name) })
}

// canRename tries it with an empty directory, because project quotas and encryption also forbid renames.
func (s Switch) canRename(name string) bool {
	d, service := s.Dir, s.Restore.Service
	if d.Prepare(service, name) != nil || d.prepareSnapshots(service) != nil {
		return false
	}

	// The rename of a directory changes its entry "..".
	if err := unix.Access(s.live(name), unix.W_OK); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	place := filepath.Dir(s.live(name))
	if s.Restore.Fetched != "" && !canRename(d.fetchedPath(s.Restore.Fetched), place) {
		return false
	}

	probe := "probe-" + rand.Text() // DeletePartial finds it in both places
	_, here := d.snapshotPaths(service, probe)
	there := filepath.Join(place, restorePrefix+probe)
	defer func() { _, _ = os.Remove(here), os.Remove(there) }() // at most one exists
	return os.Mkdir(here, 0o700) == nil && os.Rename(here, there) == nil && os.Rename(there, here) == nil
}

// Prepare does all that needs room or time, while the service runs. After a crash, call it again.
//
// It copies a snapshot. If there is no room for that and mayUseUp is set, the directories of the snapshot themselves
// will become the volumes, and usesUp is true.
func (s Switch) Prepare(ctx context.Context, mayUseUp bool) (usesUp bool, err error) {
	if err := s.Clear(ctx); err != nil {
		return false, err
	}
	if s.Dir.CheckSnapshot(s.Restore.Service, s.Restore.Saved) == nil {
		return false, fmt.Errorf("a volume snapshot named %s is on the disk already", s.Restore.Saved)
	}

	// A former volume has the identity of the lost one, so copies with newer data would follow it.
	isLost := slices.ContainsFunc(s.Restore.Volumes, func(name string) bool { return !isPresent(s.live(name)) })
	err = s.Dir.CheckRestore(s.Restore, s.Numbers)
	usesUp = errors.Is(err, ErrNoRoom) && mayUseUp && !isLost
	if err != nil && !usesUp {
		return false, err
	}

	needsCopy := s.Restore.Fetched == "" && !usesUp
	for _, name := range s.Restore.Volumes {
		if err := s.stage(ctx, name, needsCopy); err != nil {
			return false, errors.Join(fmt.Errorf("volume %s: %w", name, err), s.Clear(ctx))
		}
	}
	return usesUp, nil
}

func (s Switch) stage(ctx context.Context, name string, needsCopy bool) error {
	staging, next := s.Dir.stagingPath(s.Restore, name), s.origin(name)
	if err := checkRestorable(s.live(name)); err != nil {
		return err
	}
	if err := makeDirectory(staging, 0o700); err != nil {
		return err
	}

	if needsCopy {
		next = filepath.Join(staging, stagedCopy)
		err := WhileRoomLasts(ctx, staging, func(ctx context.Context) error {
			_, err := copyTree(ctx, s.origin(name), next, false)
			return err
		})
		if err != nil {
			return err
		}
		if err := syncAll(next); err != nil {
			return err
		}
	}

	birth, err := birthOf(next)
	if err != nil {
		return err
	}
	path, err := filepath.Rel(string(s.Dir), next)
	if err != nil {
		return err
	}
	return durable.WriteJSON(filepath.Join(staging, stagedNote), successor{Path: path, Birth: birth})
}

// Run replaces the prepared volumes, which no instance may use. It returns the sizes of their former data. After a
// crash, call it again. If a rename fails, it undoes the others.
func (s Switch) Run() ([]core.VolumeCopy, error) {
	all, err := s.readPrepared()
	if err != nil {
		return nil, err
	}

	err = s.switchAll(all)
	if err == nil {
		return s.measureAside(all), nil
	}
	if failure := s.switchBack(all); failure != nil {
		return nil, fmt.Errorf("%w; former data of %s is left in the volume snapshot %s: %w",
			err, s.Restore.Service, s.Restore.Saved, failure)
	}
	return nil, err
}

func (s Switch) readPrepared() (all []switched, err error) {
	for _, name := range s.Restore.Volumes {
		var next successor
		if err := durable.ReadJSON(filepath.Join(s.Dir.stagingPath(s.Restore, name), stagedNote), &next); err != nil {
			return nil, fmt.Errorf("the prepared data of volume %s is gone: %w", name, err)
		}
		all = append(all, switched{
			name: name, next: filepath.Join(string(s.Dir), next.Path), birth: next.Birth, live: s.live(name),
			aside: s.Dir.InSnapshot(s.Restore.Service, s.Restore.Saved, name),
		})
	}
	return all, nil
}

// hasArrived reports whether the volume has its new data.
func (v *switched) hasArrived() bool {
	birth, _ := birthOf(v.live) // empty if it is missing
	return birth == v.birth && !isPresent(v.next)
}

func (s Switch) switchAll(all []switched) error {
	pending := slices.DeleteFunc(slices.Clone(all), func(v switched) bool { return v.hasArrived() })
	if len(pending) == 0 {
		return nil
	}
	if err := s.Dir.prepareSnapshots(s.Restore.Service, s.Restore.Saved); err != nil {
		return err
	}

	for _, v := range pending {
		if err := s.setAside(&v); err != nil {
			return fmt.Errorf("set volume %s aside: %w", v.name, err)
		}
	}
	for _, v := range pending {
		if err := durable.Rename(v.next, v.live); err != nil {
			return fmt.Errorf("volume %s: %w", v.name, err)
		}
	}
	return nil
}

func (s Switch) setAside(v *switched) error {
	if _, err := os.Lstat(v.live); errors.Is(err, fs.ErrNotExist) {
		return nil // that is done, or its data was lost
	}
	if err := checkRestorable(v.live); err != nil {
		return err
	}

	// Copies may follow a restore only if it has found the data that it replaces, and so keeps that.
	s.Dir.passIdentity(v.live, v.next)
	return durable.Rename(v.live, v.aside)
}

// switchBack takes the steps of switchAll in reverse, so a crash leaves a state from which that can continue.
func (s Switch) switchBack(all []switched) error {
	for _, v := range all {
		if !v.hasArrived() {
			continue
		}
		if err := durable.Rename(v.live, v.next); err != nil {
			return err
		}
	}

	for _, v := range all {
		if !isPresent(v.aside) {
			continue
		}
		if err := durable.Rename(v.aside, v.live); err != nil {
			return err
		}
	}

	snapshot, _ := s.Dir.snapshotPaths(s.Restore.Service, s.Restore.Saved)
	_ = unix.Rmdir(snapshot) // it may not exist, and an empty one is not listed
	return nil
}

// measureAside cannot fail, because the restore has succeeded.
func (s Switch) measureAside(all []switched) (sizes []core.VolumeCopy) {
	for _, v := range all {
		_ = os.Mkdir(v.aside, 0o700) // a volume whose data was lost is empty in a snapshot
		size, err := measureTree(v.aside)
		if err != nil && isPresent(v.aside) {
			size.Files = max(size.Files, 1) // what cannot be read is not empty (I16)
		}

		size.Name, size.Number = v.name, s.Numbers[v.name]
		sizes = append(sizes, size)
	}
	return sizes
}

// Clear deletes what Prepare has written. Call it only when Run will not be called again.
func (s Switch) Clear(ctx context.Context) (err error) {
	for _, name := range s.Restore.Volumes {
		err = errors.Join(err, removeData(ctx, s.Dir.stagingPath(s.Restore, name)))
	}
	return err
}

// IsPrepared reports whether a Switch has prepared a volume of a service for the restore with a name.
func (d Dir) IsPrepared(service, restore string) bool {
	volumes, _ := os.ReadDir(filepath.Join(string(d), service)) // a service may have none
	return slices.ContainsFunc(volumes, func(volume fs.DirEntry) bool {
		staging := d.stagingPath(&core.VolumeRestore{Service: service, Name: restore}, volume.Name())
		return isPresent(filepath.Join(staging, stagedNote))
	})
}
