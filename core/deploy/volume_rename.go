package deploy

import (
	"context"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// RenameVolume gives the data of a volume to another name or another service. Its node moves the directory. No instance may use it.
func (e *Engine) RenameVolume(ctx context.Context, meta core.Meta, id, to string) (core.Applied, error) {
	service, name, _ := strings.Cut(to, "/")
	if core.CheckName("service", service) != nil || core.CheckName("volume", name) != nil {
		return core.Applied{}, core.Errorf(core.CodeInvalid, "%q is not the id of a volume", to).WithHint("write SERVICE/VOLUME, for example redis/data")
	}
	receipt, err := e.state.Update(ctx, meta, func(tx *state.Tx) error {
		old, _ := state.Volumes.Get(tx, id)
		before, _ := state.Volumes.Get(tx, to)
		if err := checkRename(tx, id, &old, &before); err != nil {
			return err
		}
		former := append(slices.Clone(old.FormerNames()), core.VolumeName{Service: old.Service, Name: old.Name, Number: old.Number})
		state.Volumes.Put(tx, to, core.Volume{
			Format: core.Format, Service: service, Name: name, Node: old.Node, Path: old.Path, Created: old.Created,
			Number: before.Removed + 1, Removed: before.Removed, Former: &core.VolumeHistory{Names: former},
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
	if err := state.CheckNotFrozen(r); err != nil {
		return err
	}
	switch {
	case !old.Exists():
		return errNoVolume(id)
	case old.Source != "":
		return core.Errorf(core.CodeUnsupported, "volume %s has the source %s, which instar does not move", id, old.Source).
			WithObject(core.KindVolume, id).WithHint("declare the same source in the new volume")
	case target.Exists():
		return core.Errorf(core.CodeConflict, "volume %s exists already", target.ID()).WithObject(core.KindVolume, target.ID()).
			WithHint("if you do not need its data: instar volume remove %s", target.ID())
	}
	return checkVolumeUnused(r, old)
}
