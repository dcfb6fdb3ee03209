package volumedir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// incomingPrefix begins the directory into which a move copies a volume. The name of the move follows.
const incomingPrefix = ".incoming-"

// Incoming is the directory of one volume of a move.
type Incoming struct{ Service, Volume, Move string }

// Incoming returns the path of such a directory.
func (d Dir) Incoming(in Incoming) string {
	return filepath.Join(string(d), in.Service, in.Volume, incomingPrefix+in.Move)
}

// HasIncoming reports whether a move has begun to fill directories of its own.
func (d Dir) HasIncoming(m *core.VolumeMove) bool {
	return slices.ContainsFunc(m.Volumes, func(v core.VolumeName) bool {
		return isPresent(d.Incoming(Incoming{v.Service, v.Name, m.Name}))
	})
}

// AllIncoming returns the directories of moves that exist.
func (d Dir) AllIncoming() (all []Incoming) {
	paths, _ := filepath.Glob(d.Incoming(Incoming{"*", "*", "*"})) // the pattern is valid
	for _, path := range paths {
		volume := filepath.Dir(path)
		all = append(all, Incoming{
			Service: filepath.Base(filepath.Dir(volume)), Volume: filepath.Base(volume),
			Move: strings.TrimPrefix(filepath.Base(path), incomingPrefix),
		})
	}
	return all
}

// CheckVacant returns an error if the directory exists that a volume would get. A store that was restored from a
// snapshot may have forgotten it, and it may have newer data.
func (d Dir) CheckVacant(service, name string, number int) error {
	if path := d.Volume(service, name, number); isPresent(path) {
		return fmt.Errorf("%s exists, perhaps from a move before a restore of the cluster: remove or rename it", path)
	}
	return nil
}

// Arrive gives the directory of a move, or else the copy that is reserved for it, the number of its volume. It does
// nothing if that is done.
func (d Dir) Arrive(v *core.Volume) error {
	from := d.Incoming(Incoming{v.Service, v.Name, v.Arrives})
	if v.Arrives == "" {
		return nil
	}
	if !isPresent(from) {
		return d.promote(v)
	}
	if err := d.CheckVacant(v.Service, v.Name, v.Number); err != nil {
		return err
	}
	d.setIdentity(from, v.Arrives)
	return durable.Rename(from, d.Volume(v.Service, v.Name, v.Number))
}

// InSnapshot returns the directory of a volume in a snapshot.
func (d Dir) InSnapshot(service, snapshot, volume string) string {
	whole, _ := d.snapshotPaths(service, snapshot)
	return filepath.Join(whole, volume)
}

// PrepareFetch creates the place for the snapshot that a restore fetches from another node.
func (d Dir) PrepareFetch(r *core.VolumeRestore) error {
	return d.prepareSnapshots(r.Service, Local(r).Snapshot)
}

// Local returns a restore with the name that its snapshot has on this node. A fetched one is like a partial snapshot
// with the name of the restore, so Remove and DeletePartial delete it.
func Local(r *core.VolumeRestore) *core.VolumeRestore {
	local := *r
	if r.From != "" {
		local.Snapshot, local.FromService = "."+r.Name, ""
	}
	return &local
}

// Existing returns the real path of a directory with data, or an error if it is missing.
func Existing(dir string) (string, error) {
	path, err := filepath.EvalSymlinks(dir)
	if errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("its data is missing: there is no directory %s", dir)
	}
	return path, err
}

// Size returns the disk space that a directory uses; 0 if it does not exist.
func Size(dir string) (int64, error) {
	used, err := diskUsage(dir)
	return used.Bytes, err
}
