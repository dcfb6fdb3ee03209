package volumes

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/state"
)

// Feature has the commands, loops and routes for volumes.
type Feature struct {
	State   *state.State
	Engine  *deploy.Engine
	Now     func() time.Time
	Disks   Disks   // nil: there are no other nodes
	Holders Holders // nil, too
}

// New returns the feature.
func New(st *state.State, engine *deploy.Engine, now func() time.Time) *Feature {
	return &Feature{State: st, Engine: engine, Now: now}
}

// RemoveVolume deletes a volume with its data, on its node as soon as that is reachable. It does not delete a directory
// that the service has named as the source.
func (f *Feature) RemoveVolume(ctx context.Context, meta core.Meta, id string) (core.Applied, error) {
	receipt, err := f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		vol, ok := state.Volumes.Get(tx, id)
		if vol.RenamedTo != "" { // the name can be used for a new volume from now on
			vol.RenamedTo = ""
			state.Volumes.Put(tx, id, vol)
			return nil
		}
		if !ok || !vol.Exists() {
			return errNoVolume(id)
		}
		if err := checkVolumeUnused(tx, &vol); err != nil {
			return err
		}
		vol.Removed = vol.Number
		state.Volumes.Put(tx, id, vol)
		(&step{tx: tx}).clearBackoff([]string{vol.Service}) // its instances may have failed for lack of the data
		return nil
	})
	return core.Applied{Receipt: receipt}, err
}

// checkVolumeUnused returns an error while an instance, a snapshot or a restore uses a volume.
func checkVolumeUnused(r state.Reader, vol *core.Volume) error {
	if users := state.DataUsers(r, vol.Service, state.OnlyVolume(vol.Name)); len(users) > 0 {
		service := users[0].Service
		refusal := core.Errorf(core.CodeConflict, "instance %s uses the volume %s", users[0].ID, vol.ID()).
			WithObject(core.KindVolume, vol.ID()).
			WithHint("end it first, with `instar service scale %s 0 -wait` or `instar service delete %s -wait`",
				service, service)
		return admission.ExplainOldUse(r, refusal, service, func(s *core.Spec) bool {
			return slices.ContainsFunc(s.Volumes, func(v core.VolumeSpec) bool { return v.ID(service) == vol.ID() })
		})
	}
	if move, _ := state.VolumeMoveOf(r, vol.Service); move.IsActive() || state.VolumesBusy(r, vol.Service) != "" {
		return checkVolumesIdle(r, vol.Service)
	}
	return nil
}

// RenameVolume gives the data of a volume to another name or another service. Its node moves the directory. No instance
// may use it.
func (f *Feature) RenameVolume(ctx context.Context, meta core.Meta, id, to string) (core.Applied, error) {
	service, name, _ := strings.Cut(to, "/")
	if core.CheckName("service", service) != nil || core.CheckName("volume", name) != nil {
		return core.Applied{}, core.Errorf(core.CodeInvalid, "%q is not the id of a volume", to).
			WithHint("write SERVICE/VOLUME, for example redis/data")
	}
	receipt, err := f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		old, _ := state.Volumes.Get(tx, id)
		before, _ := state.Volumes.Get(tx, to)
		if err := checkRename(tx, id, &old, &before); err != nil {
			return err
		}
		former := append(slices.Clone(old.FormerNames()), core.VolumeName{
			Service: old.Service, Name: old.Name, Number: old.Number,
		})
		state.Volumes.Put(tx, to, core.Volume{
			Format: core.Format, Service: service, Name: name, Node: old.Node, Path: old.Path, Created: old.Created,
			Number: before.Removed + 1, Removed: before.Removed, Former: &core.VolumeHistory{Names: former},
			Adopts: state.EndedAdoption(&old), Lost: old.Lost,
		})
		old.Removed, old.RenamedTo, old.Former = old.Number, to, nil
		state.Volumes.Put(tx, id, old)
		if svc, _ := state.Services.Get(tx, service); svc.Backoff != nil {
			svc.Backoff = nil // its instances may have failed for lack of the volume
			state.Services.Put(tx, service, svc)
		}
		return nil
	})
	return core.Applied{Receipt: receipt}, err
}

// checkRename returns an error if the volume old cannot get the id of target.
func checkRename(r state.Reader, id string, old, target *core.Volume) error {
	if err := state.CheckLevel(r, "renaming a volume", core.LevelGuards); err != nil {
		return err
	}
	switch {
	case !old.Exists():
		return errNoVolume(id)
	case old.Source != "":
		return core.Errorf(core.CodeUnsupported, "volume %s has the source %s, which instar does not move", id, old.Source).
			WithObject(core.KindVolume, id).WithHint("declare the same source in the new volume")
	case old.IsAdopting():
		return core.Errorf(core.CodeConflict,
			"volume %s has not served yet, so its data is still in %s", id, old.Adopts.Source).
			WithObject(core.KindVolume, id).WithHint("declare the same adopt in the new volume")
	case old.Arrives != "" && state.WhyUnavailable(r, old.Node, core.NodeUnreachable) != "":
		return core.Errorf(core.CodeConflict, "volume %s has moved to node %s, which does not answer", id, old.Node).
			WithObject(core.KindVolume, id).WithHint("try again when the node is ready")
	case target.Exists():
		return core.Errorf(core.CodeConflict, "volume %s exists already", target.ID()).
			WithObject(core.KindVolume, target.ID()).
			WithHint("if you do not need its data: instar volume remove %s", target.ID())
	}
	return checkVolumeUnused(r, old)
}
