package volumedir

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// Demand adds up the room that the parts of a restore need, because several may be on one file system.
type Demand []diskDemand

type diskDemand struct {
	dir    string
	device uint64
	needs  Usage
}

// Add notes what is written to the file system of a directory, which need not exist.
func (m *Demand) Add(dir string, needs Usage) {
	dir = NearestExisting(dir)
	var stat unix.Stat_t
	_ = unix.Stat(dir, &stat) // Check reports the error

	i := slices.IndexFunc(*m, func(disk diskDemand) bool { return disk.device == stat.Dev })
	if i < 0 {
		*m = append(*m, diskDemand{dir, stat.Dev, needs})
		return
	}
	(*m)[i].needs = (*m)[i].needs.plus(needs)
}

// Check returns an error for each file system that lacks room.
func (m *Demand) Check() (lacks []error) {
	for _, disk := range *m {
		if err := CheckRoom(disk.dir, disk.needs); err != nil {
			lacks = append(lacks, err)
		}
	}
	return lacks
}

// Replacement describes fetched data, and the volumes of one service that get it.
type Replacement struct {
	Volumes   []core.VolumeName // those that the node has
	Fetched   Usage
	InPlace   bool // the current data is deleted first
	MayRename bool // otherwise it is copied into a snapshot
}

// CheckReplaceable returns why a restore cannot replace the directory of a volume.
func (d Dir) CheckReplaceable(v core.VolumeName) error {
	return checkRestorable(d.Volume(v.Service, v.Name, v.Number))
}

// AddDemand adds what a restore of volumes needs. It reads their directories only if they are deleted or copied.
func (d Dir) AddDemand(ctx context.Context, m *Demand, r *Replacement) error {
	m.Add(d.fetchedPath(""), r.Fetched)

	var elsewhere []string
	for _, v := range r.Volumes {
		place, _ := d.placeOf(v.ID())
		if !canRename(place, NearestExisting(d.snapshotRoot())) {
			elsewhere = append(elsewhere, place)
		}
	}
	// A backup has only the sum of the sizes, so the room on each of several disks is unknown.
	if len(elsewhere) == len(r.Volumes) && isOneDisk(elsewhere) {
		m.Add(elsewhere[0], r.Fetched)
	}
	if isRenamed := r.MayRename && len(elsewhere) == 0; isRenamed && !r.InPlace {
		return nil
	}

	for _, v := range r.Volumes {
		path := d.Volume(v.Service, v.Name, v.Number)
		used, err := usageUntil(ctx, path)
		switch {
		case err != nil:
			return err
		case !r.InPlace && !sharesBlocks(path, NearestExisting(d.snapshotRoot())):
			m.Add(d.snapshotRoot(), used)
		case r.InPlace && !d.mayShareBlocks(v):
			m.Add(path, Usage{-used.Bytes, -used.Inodes})
		}
	}
	return nil
}

func isOneDisk(dirs []string) bool {
	var m Demand
	for _, dir := range dirs {
		m.Add(dir, Usage{})
	}
	return len(m) == 1
}

// mayShareBlocks reports whether the deletion of a volume may free nothing, because snapshots or mirrors have its
// blocks, too.
func (d Dir) mayShareBlocks(v core.VolumeName) bool {
	place := filepath.Join(string(d), v.Service, v.Name)
	snapshots, _ := filepath.Glob(d.InSnapshot(v.Service, "*", v.Name)) // the patterns are valid
	mirrors, _ := filepath.Glob(filepath.Join(place, mirrorPrefix+"*"))
	return len(snapshots)+len(mirrors) > 0 && sharesBlocks(place, place)
}

// Discard deletes the data of volumes for a restore in place. No instance may use them. They count as lost afterwards,
// so their service does not start empty (I11). After a crash, call it again.
func (d Dir) Discard(volumes []core.Volume) error {
	for _, v := range volumes {
		if err := checkRestorable(d.Volume(v.Service, v.Name, v.Number)); err != nil {
			return err
		}
		if err := d.UpdateMarkers(&v); err != nil {
			return err
		}
	}

	for _, v := range volumes {
		path := d.Volume(v.Service, v.Name, v.Number)
		trash := filepath.Join(filepath.Dir(path), restorePrefix+"discarded-"+strconv.Itoa(v.Number))
		if err := discardTree(path, trash); err != nil {
			return err
		}
	}
	return nil
}

// discardTree renames first, so that a rest is not taken for whole data. It deletes file by file, because btrfs frees
// the room of a deleted subvolume only later.
func discardTree(path, trash string) error {
	if err := durable.RemoveTree(trash); err != nil {
		return err
	}
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	if err := durable.Rename(path, trash); err != nil {
		return err
	}
	if err := durable.RemoveTree(trash); err != nil {
		return err
	}
	return syncAll(filepath.Dir(path))
}
