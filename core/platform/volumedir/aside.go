package volumedir

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/btrfs"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// Whole data leaves its place in two ways: SetAside and DeleteVolume. Package keep chooses between them.

// noteFile is in a snapshot that SetAside has made, and has its Note.
const noteFile = ".note.json"

// Note says what a snapshot is that the store may not know yet.
type Note struct {
	Reason string    `json:"reason"`
	Taken  time.Time `json:"taken"`           // zero: the time of its newest file
	Newer  bool      `json:"newer,omitempty"` // as in core.VolumeSnapshot
}

// AllVolumes returns the directories of volumes that exist, whatever their numbers.
func (d Dir) AllVolumes() (all []core.VolumeName) {
	paths, _ := fs.Glob(os.DirFS(string(d)), "[^.]*/*/[1-9]*") // the pattern is valid
	for _, path := range paths {
		parts := strings.Split(path, "/")
		number, err := strconv.Atoi(parts[2])
		if err == nil {
			all = append(all, core.VolumeName{Service: parts[0], Name: parts[1], Number: number})
		}
	}
	return all
}

// DeleteVolume deletes a directory of AllVolumes. It renames it first, so that a rest is not taken for whole data.
func (d Dir) DeleteVolume(v core.VolumeName) error {
	path := d.Volume(v.Service, v.Name, v.Number)
	trash := filepath.Join(filepath.Dir(path), restorePrefix+"deleted-"+rand.Text()) // DeletePartial finds it
	if durable.Rename(path, trash) != nil {
		trash = path // it is missing, or a mount point
	}

	_ = os.Remove(d.marker(v.Service, v.Name, v.Number)) // it may not exist, and does no harm
	return removeData(context.Background(), trash)
}

// SetAside makes a snapshot out of the directories of some volumes, given by their names. A directory that cannot be
// renamed is copied, and the caller deletes it. After an error or a crash, each one is whole in at least one place.
func (d Dir) SetAside(ctx context.Context, service string, paths map[string]string, note Note) error {
	name := strings.ToLower(cmp.Or(note.Taken, time.Now()).UTC().Format("20060102T150405Z-") + rand.Text()[:4])
	whole, _ := d.snapshotPaths(service, name)
	if err := d.prepareSnapshots(service, name); err != nil {
		return err
	}

	for volume, path := range paths {
		if err := moveTree(ctx, path, filepath.Join(whole, volume)); err != nil {
			return errors.Join(fmt.Errorf("set %s aside: %w", path, err), putBack(whole, paths))
		}
	}

	_ = durable.WriteJSON(filepath.Join(whole, noteFile), note) // on a full disk, DescribeSnapshot does without it
	return nil
}

// putBack undoes a part of SetAside, so that the volumes of one moment stay together.
func putBack(snapshot string, paths map[string]string) (err error) {
	for volume, path := range paths {
		if isPresent(path) {
			err = errors.Join(err, durable.RemoveTree(filepath.Join(snapshot, volume)))
		} else {
			err = errors.Join(err, durable.Rename(filepath.Join(snapshot, volume), path))
		}
	}
	return errors.Join(err, os.Remove(snapshot))
}

// moveTree renames a directory. Between file systems, or from a link, it copies instead. to exists only when it is
// complete.
func moveTree(ctx context.Context, from, to string) error {
	path, err := Existing(from)
	if err != nil {
		return err
	}

	isReadOnly := isReadOnly(path)
	switch {
	case isReadOnly && !btrfs.IsSubvolume(path): // it could not be deleted, and would be copied again and again
		return fmt.Errorf("%s: %w", from, unix.EROFS)
	case isReadOnly && btrfs.Clone(ctx, path, to) == nil:
		return nil
	case !isReadOnly && checkReplaceable(from) == nil && durable.Rename(from, to) == nil:
		return nil
	}

	partial := to + ".partial"
	if err := durable.RemoveTree(partial); err != nil {
		return err
	}
	if err := checkSpace(filepath.Dir(to), path); err != nil {
		return err
	}
	if _, err := copyTree(ctx, path, partial, false); err != nil {
		return errors.Join(err, durable.RemoveTree(partial))
	}
	if err := syncAll(partial); err != nil {
		return errors.Join(err, durable.RemoveTree(partial))
	}
	return durable.Rename(partial, to)
}

func isReadOnly(path string) bool { return errors.Is(unix.Access(path, unix.W_OK), unix.EROFS) }

// AllSnapshots returns the complete snapshots on the disk, with their names and those of their volumes.
func (d Dir) AllSnapshots() (all []core.VolumeSnapshot) {
	paths, _ := fs.Glob(os.DirFS(d.snapshotRoot()), "[^.]*/[^.]*/*") // the pattern is valid
	for _, path := range paths {
		parts := strings.Split(path, "/")
		if core.CheckName("volume", parts[2]) != nil {
			continue
		}

		if len(all) == 0 || all[len(all)-1].ID() != filepath.Dir(path) {
			all = append(all, core.VolumeSnapshot{Service: parts[0], Name: parts[1]})
		}
		last := &all[len(all)-1]
		last.Volumes = append(last.Volumes, core.VolumeCopy{Name: parts[2]})
	}
	return all
}

// DescribeSnapshot returns the note and the sizes of a snapshot of AllSnapshots.
func (d Dir) DescribeSnapshot(s *core.VolumeSnapshot) (Note, []core.VolumeCopy, error) {
	whole, _ := d.snapshotPaths(s.Service, s.Name)
	note := Note{Reason: "it was on the disk, and the store did not list it"}
	_ = durable.ReadJSON(filepath.Join(whole, noteFile), &note) // one that a restored store has forgotten has none

	if note.Taken.IsZero() {
		for _, v := range s.Volumes {
			note.Taken = lastWrite(filepath.Join(whole, v.Name), note.Taken)
		}
	}

	volumes, err := d.measureSnapshot(s)
	return note, volumes, err
}

// lastWrite returns the newest time of modification in a tree that is not in the future; at least the given one.
func lastWrite(dir string, newest time.Time) time.Time {
	now := time.Now()
	_ = Walk(dir, func(f Found) error { // measureSnapshot reports errors
		if f.Info.ModTime().After(newest) && f.Info.ModTime().Before(now) {
			newest = f.Info.ModTime()
		}
		return nil
	})
	return newest
}

// Demote makes a whole copy out of the directories that a move has left. It can be repeated after a crash: the copy
// counts only when all of them are in their slots.
func (d Dir) Demote(former []core.VolumeName, h *Held) error {
	for _, v := range former {
		if err := checkReplaceable(d.Volume(v.Service, v.Name, v.Number)); err != nil {
			return err
		}
		if err := makeDirectory(string(d.ReplicaSlots(v)), 0o700); err != nil {
			return err
		}
	}

	if err := d.WriteHeld(h); err != nil {
		return err
	}

	for _, v := range former {
		path := d.Volume(v.Service, v.Name, v.Number)
		if err := syncAll(path); err != nil { // the program may have ended without a sync
			return err
		}
		if err := durable.Rename(path, d.ReplicaSlots(v).Path(h.Slot)); err != nil {
			return err
		}
		_ = os.Remove(d.marker(v.Service, v.Name, v.Number)) // it may not exist, and does no harm
	}
	return nil
}
