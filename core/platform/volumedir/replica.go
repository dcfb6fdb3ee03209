package volumedir

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/btrfs"
	"github.com/instarhq/instar/sdk/kit/durable"
)

const (
	heldDir      = ".replicas"
	replicaDir   = ".replica"
	mirrorPrefix = ".mirror-"
)

// Held describes the whole copy that a node has of the volumes of a service and its group. One file decides for all
// volumes, so they always have the same instant.
type Held struct {
	Service string            `json:"service"`
	Volumes []core.VolumeName `json:"volumes"`
	Slot    string            `json:"slot"`  // the directory in each volume's Slots
	Taken   time.Time         `json:"taken"` // by this node's clock; the data is not older
	Method  string            `json:"method"`
	Move    string            `json:"move,omitempty"` // that may make the volumes out of it
	// Identities has, by volume, the Identity of the directory that the data came from. Generation is that of the cluster
	// then. Since level 11.
	Identities map[string]string `json:"identities,omitempty"`
	Generation uint64            `json:"generation,omitempty"`
	// Rounds has, by slot, the round of rsync that has last written it, if that has ended. Since level 12.
	Rounds map[string]Round `json:"rounds,omitempty"`
	// Captures has one entry for each volume, unless the source has an older version. Since level 14.
	Captures []Capture `json:"captures,omitempty"`
	// IsUnreadable: the file is damaged, so any slot may be the whole one.
	IsUnreadable bool `json:"-"`
}

// Round says which changes of the volumes a slot must have.
type Round struct {
	Origin string    `json:"origin"` // changes when the directories of the volumes are replaced, as by a restore
	Began  time.Time `json:"began"`  // by the source's clock, like the times of its files
	Ended  time.Time `json:"ended"`  // a ReplicaTime
}

// Slots is a private directory with versions of one volume: directories, or read-only snapshots of btrfs.
type Slots string

// ReplicaSlots returns the place for the copy of another node's volume. It is on the file system that the volume would
// have here.
func (d Dir) ReplicaSlots(v core.VolumeName) Slots {
	return Slots(filepath.Join(string(d), v.Service, v.Name, replicaDir))
}

// ReplicaTime returns a time that no ctime in some copies exceeds yet, also on a file server with another clock.
func (d Dir) ReplicaTime(volumes []core.VolumeName) time.Time {
	latest := time.Now()
	for _, v := range volumes {
		var stat unix.Stat_t
		slots := string(d.ReplicaSlots(v))
		err := errors.Join(unix.Utimes(slots, nil), unix.Stat(slots, &stat))
		if changed := time.Unix(stat.Ctim.Unix()); err == nil && changed.After(latest) {
			latest = changed
		}
	}
	return latest
}

// MirrorSlots returns the place for the versions of a volume that this node sends to another one.
func (d Dir) MirrorSlots(v core.VolumeName, peer string) Slots {
	return Slots(filepath.Join(string(d), v.Service, v.Name, mirrorPrefix+peer))
}

// AllSlots returns the ReplicaSlots and MirrorSlots that exist.
func (d Dir) AllSlots() (all []Slots) {
	for _, name := range []string{replicaDir, mirrorPrefix + "*"} {
		paths, _ := filepath.Glob(filepath.Join(string(d), "[^.]*", "*", name)) // the pattern is valid
		for _, path := range paths {
			all = append(all, Slots(path))
		}
	}
	return all
}

// Path returns the directory of a slot.
func (s Slots) Path(slot string) string { return filepath.Join(string(s), slot) }

// Has reports whether a slot exists.
func (s Slots) Has(slot string) bool { return slot != "" && isPresent(s.Path(slot)) }

// List returns the slots that can be seen.
func (s Slots) List() []string {
	slots, _ := fs.Glob(os.DirFS(string(s)), "*") // the pattern is valid
	return slots
}

// KeepOnly creates the directory if it is missing, and deletes all other slots.
func (s Slots) KeepOnly(ctx context.Context, slots ...string) error {
	err := makeDirectory(string(s), 0o700)
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(string(s))
	for _, entry := range entries {
		if !slices.Contains(slots, entry.Name()) {
			err = errors.Join(err, removeData(ctx, s.Path(entry.Name())))
		}
	}
	return err
}

// Delete deletes the directory with all slots. It renames it first, so that no round reads a part of it.
func (s Slots) Delete(ctx context.Context) error {
	trash := filepath.Join(filepath.Dir(string(s)), mirrorPrefix+".deleted-"+rand.Text()) // AllSlots finds it again
	err := os.Rename(string(s), trash)
	if err != nil {
		return err
	}
	return errors.Join(Slots(trash).KeepOnly(ctx), os.Remove(trash))
}

// Copy creates a slot from another one.
func (s Slots) Copy(ctx context.Context, from, to string) error {
	if err := checkSpace(string(s), s.Path(from)); err != nil {
		return err
	}
	_, err := copyTree(ctx, s.Path(from), s.Path(to), false)
	return err
}

// CreateEmpty creates a slot without files. It fails if the slot has some.
func (s Slots) CreateEmpty(slot string, mode fs.FileMode) error {
	if err := os.Remove(s.Path(slot)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return makeDirectory(s.Path(slot), mode)
}

// CheckRoom returns an error if the file system has too little free space for more bytes.
func (s Slots) CheckRoom(needs int64) error { return CheckRoom(string(s), Usage{Bytes: needs}) }

// Sync writes all slots to the disk.
func (s Slots) Sync() error { return syncAll(string(s)) }

func (d Dir) heldFile(service string) string {
	return filepath.Join(string(d), heldDir, service+".json")
}

// ReadHeld returns the description of a service's copy. Without a Slot, no whole one is known.
func (d Dir) ReadHeld(service string) (h Held) {
	if err := durable.ReadJSON(d.heldFile(service), &h); err != nil {
		return Held{IsUnreadable: !errors.Is(err, fs.ErrNotExist)}
	}
	return h
}

// HeldVolumes returns the volumes of a copy whose data is in its slot, or may be there.
func (d Dir) HeldVolumes(h *Held) []core.VolumeName {
	return slices.DeleteFunc(slices.Clone(h.Volumes), func(v core.VolumeName) bool {
		_, err := os.Lstat(d.ReplicaSlots(v).Path(h.Slot))
		return errors.Is(err, fs.ErrNotExist)
	})
}

// AllHeld returns the descriptions of all copies.
func (d Dir) AllHeld() (all []Held) {
	paths, _ := filepath.Glob(d.heldFile("*")) // the pattern is valid
	for _, path := range paths {
		service := strings.TrimSuffix(filepath.Base(path), ".json")
		h := d.ReadHeld(service)
		h.Service = service
		all = append(all, h)
	}
	return all
}

// WriteHeld declares a slot as the whole one. Its data must be on the disk.
func (d Dir) WriteHeld(h *Held) error {
	data, err := json.Marshal(h)
	if err == nil {
		err = d.makeDirectories(0o700, heldDir)
	}
	if err != nil {
		return err
	}
	return durable.WriteFile(d.heldFile(h.Service), data, 0o600)
}

// ForgetHeld deletes the description of a copy. Call it before the data is deleted.
func (d Dir) ForgetHeld(service string) error {
	return errors.Join(os.Remove(d.heldFile(service)), durable.SyncDir(filepath.Join(string(d), heldDir)))
}

// Holds reports whether a copy has the data of all the given volumes.
func (d Dir) Holds(h *Held, volumes []core.VolumeName) bool {
	isMissing := func(v core.VolumeName) bool { return !d.ReplicaSlots(v).Has(h.Slot) }
	return h.Slot != "" && core.HasAllVolumes(h.Volumes, volumes) && !slices.ContainsFunc(volumes, isMissing)
}

// promote makes a volume out of the copy that was reserved for its move. It does nothing without one.
func (d Dir) promote(v *core.Volume) error {
	former := core.VolumeName{Service: v.Service, Name: v.Name, Number: v.Number - 1}
	for _, h := range d.AllHeld() {
		if h.Move != v.Arrives || !d.Holds(&h, []core.VolumeName{former}) {
			continue
		}
		from, to := d.ReplicaSlots(former).Path(h.Slot), d.Volume(v.Service, v.Name, v.Number)
		switch {
		case isPresent(to): // it was vacant when the copy was reserved, so this is done
			return nil
		case btrfs.IsSubvolume(from) && isReadOnly(from): // a former volume may have subvolumes, which a clone would lack
			clone := filepath.Join(filepath.Dir(from), "clone-"+rand.Text()) // after a crash, it is deleted as a slot
			if err := btrfs.Clone(context.Background(), from, clone); err != nil {
				return err
			}
			from = clone
		}
		d.setIdentity(from, v.Arrives)
		return durable.Rename(from, to)
	}
	return nil
}

// Abandon turns the directories that a failover has left into their snapshot. It can be repeated after a crash.
func (d Dir) Abandon(ctx context.Context, s *core.VolumeSnapshot) ([]core.VolumeCopy, error) {
	whole, _ := d.snapshotPaths(s.Service, s.Name)
	err := d.prepareSnapshots(s.Service, s.Name)
	if err != nil {
		return nil, err
	}

	moved := map[string]string{}
	for _, v := range s.Volumes {
		from, to := d.Volume(s.Service, v.Name, v.Number), filepath.Join(whole, v.Name)
		if !isPresent(to) {
			if err := moveTree(ctx, from, to); err != nil { // a snapshot that has failed must not hide data
				return nil, errors.Join(err, putBack(whole, moved))
			}
		}
		moved[v.Name] = from
	}

	err = d.DeleteAbandoned(s)
	if err != nil {
		return nil, err
	}
	return d.measureSnapshot(s)
}

// DeleteAbandoned deletes the directories that a failover has left, unless they are in their snapshot.
func (d Dir) DeleteAbandoned(s *core.VolumeSnapshot) (err error) {
	for _, v := range s.Volumes {
		err = errors.Join(err, d.DeleteVolume(core.VolumeName{Service: s.Service, Name: v.Name, Number: v.Number}))
	}
	return err
}

// MakeSubvolume replaces the directory of a volume on btrfs by a subvolume with the same files, which share their
// blocks. Elsewhere it does nothing. No program may use the volume.
func (d Dir) MakeSubvolume(ctx context.Context, dir string) error {
	info, err := os.Lstat(dir)
	if err != nil || info.Mode()&fs.ModeSymlink != 0 || !btrfs.IsUsable(dir) || btrfs.IsSubvolume(dir) {
		return err
	}
	if err := checkNotNested(dir); err != nil {
		return err
	}

	staging := filepath.Join(filepath.Dir(dir), restorePrefix+"subvolume") // DeletePartial finds it after a crash
	err = errors.Join(durable.RemoveTree(staging), btrfs.Create(ctx, staging))
	if err == nil {
		err = new(refresher).refreshTree(ctx, dir, staging)
	}
	if err == nil {
		err = syncAll(staging)
	}
	if err == nil { // not replaceDirectory, whose second way is not atomic
		d.passIdentity(dir, staging)
		err = unix.Renameat2(unix.AT_FDCWD, staging, unix.AT_FDCWD, dir, unix.RENAME_EXCHANGE)
	}
	return errors.Join(err, syncAll(dir), durable.RemoveTree(staging))
}
