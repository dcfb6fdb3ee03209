package backups

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// measureLimit is how long a plan waits for the size of the current data. Each step checks its room again.
const measureLimit = 5 * time.Second

// Lacks is what a node lacks for a restore, as sentences.
type Lacks struct {
	Room  []string `json:"room,omitempty"`
	Other []string `json:"other,omitempty"` // allowances, programs, and directories that cannot be replaced
	// FitsInPlace: there would be room without the current data of the volumes.
	FitsInPlace bool `json:"fits_in_place,omitempty"`
}

// All returns both kinds of sentences.
func (l *Lacks) All() []string { return slices.Concat(l.Other, l.Room) }

// LacksOf is FindLacks on the node of some parts.
func (w *Worker) LacksOf(ctx context.Context, node string, parts []core.BackupTransfer) (Lacks, error) {
	if node == w.Node {
		return w.FindLacks(ctx, parts), nil
	}
	if other, _ := state.Nodes.Get(w.State.View(), node); other.Level < core.LevelWhole {
		return Lacks{}, core.Errorf(core.CodeUnsupported, "the instard of node %s is too old to tell", node)
	}
	if why := state.WhyUnavailable(w.State.View(), node, core.NodeUnreachable); why != "" {
		return Lacks{}, core.Errorf(core.CodeUnavailable, "%s", why)
	}

	parts = slices.Clone(parts)
	for i := range parts { // a message is small
		parts[i].Warnings, parts[i].Unsaved = nil, nil
	}
	return w.Ask(ctx, node, parts)
}

// FindLacks returns all that this node lacks to restore some parts together. It changes nothing.
func (w *Worker) FindLacks(ctx context.Context, parts []core.BackupTransfer) (lacks Lacks) {
	if restic.Installed(ctx).Version == restic.NotInstalled {
		lacks.Other = append(lacks.Other, "restic is not installed")
	}

	view := w.State.View()
	var sources volumedir.Demand
	var volumes []volumedir.Replacement
	for _, t := range parts {
		var err error
		if t.IsManaged() {
			volumes = append(volumes, w.replacementOf(ctx, view, &t))
			err = w.checkReplaceable(view, &t)
		} else {
			err = w.addSource(view, &t, &sources)
		}
		if err != nil {
			lacks.Other = append(lacks.Other, t.Text()+": "+Describe(err))
		}
	}

	limited, cancel := context.WithTimeout(ctx, measureLimit)
	defer cancel()
	full, _ := w.findFullDisks(limited, sources, volumes) // then the room is unknown
	if len(full) == 0 {
		return lacks
	}
	for _, err := range full {
		lacks.Room = append(lacks.Room, err.Error())
	}
	if slices.ContainsFunc(parts, func(t core.BackupTransfer) bool { return fillsHoles(ctx, &t.BackupPart) }) {
		lacks.Room = append(lacks.Room, sparseRemedy)
	}

	for i := range volumes {
		volumes[i].InPlace = true
	}
	full, err := w.findFullDisks(limited, sources, volumes)
	lacks.FitsInPlace = err == nil && len(full) == 0
	return lacks
}

func fillsHoles(ctx context.Context, p *core.BackupPart) bool {
	_, leavesHoles := fetchedSize(ctx, p)
	return hasHoles(p) && !leavesHoles
}

func (w *Worker) addSource(view *state.View, t *core.BackupTransfer, demand *volumedir.Demand) error {
	if len(t.Volumes) == 0 {
		return fmt.Errorf("no volume has the source %s", t.Source)
	}

	dir, err := w.Sources.CheckSource(view, t)
	if dir != "" {
		demand.Add(dir, volumedir.Usage{Bytes: t.Bytes, Inodes: t.Files})
	}
	return err
}

// localVolumes returns the volumes of a transfer that this node has.
func (w *Worker) localVolumes(view *state.View, t *core.BackupTransfer) (local []core.Volume) {
	for _, name := range t.Volumes {
		vol, _ := state.Volumes.Get(view, core.VolumeID(t.Service, name))
		if vol.Exists() && vol.Node == w.Node && vol.Source == "" {
			local = append(local, vol)
		}
	}
	return local
}

func nameOf(v *core.Volume) core.VolumeName {
	return core.VolumeName{Service: v.Service, Name: v.Name, Number: v.Number}
}

func (w *Worker) checkReplaceable(view *state.View, t *core.BackupTransfer) error {
	for _, vol := range w.localVolumes(view, t) {
		if err := w.Volumes.CheckReplaceable(nameOf(&vol)); err != nil {
			return err
		}
	}
	return nil
}

func (w *Worker) replacementOf(ctx context.Context, view *state.View, t *core.BackupTransfer) volumedir.Replacement {
	bytes, _ := fetchedSize(ctx, &t.BackupPart)
	r := volumedir.Replacement{Fetched: volumedir.Usage{Bytes: bytes, Inodes: t.Files}, InPlace: t.InPlace}
	r.MayRename = state.HasLevel(view, core.LevelWhole)
	for _, vol := range w.localVolumes(view, t) {
		r.Volumes = append(r.Volumes, nameOf(&vol))
	}
	return r
}

// findFullDisks returns an error for each disk that lacks room for what is demanded already, and for some volumes.
func (w *Worker) findFullDisks(
	ctx context.Context, demanded volumedir.Demand, volumes []volumedir.Replacement,
) (full []error, err error) {
	demand := slices.Clone(demanded)
	for i := range volumes {
		if err := w.Volumes.AddDemand(ctx, &demand, &volumes[i]); err != nil {
			return nil, err
		}
	}
	return demand.Check(), nil
}
