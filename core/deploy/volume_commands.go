package deploy

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// RemoveVolume deletes a volume with its data, on its node as soon as that is reachable. It does not delete a directory that the service has named as
// the source.
func (e *Engine) RemoveVolume(ctx context.Context, meta core.Meta, id string) (core.Applied, error) {
	receipt, err := e.Update(ctx, meta, func(tx *state.Tx) error {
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
		return nil
	})
	return core.Applied{Receipt: receipt}, err
}

// checkVolumeUnused returns an error while an instance, a snapshot or a restore uses a volume.
func checkVolumeUnused(r state.Reader, vol *core.Volume) error {
	if users := state.VolumeUsers(r, vol); len(users) > 0 {
		return core.Errorf(core.CodeConflict, "instance %s uses the volume %s", users[0], vol.ID()).WithObject(core.KindVolume, vol.ID()).
			WithHint("end it first, with `instar service scale %s 0` or `instar service delete %s`", vol.Service, vol.Service)
	}
	if state.VolumesBusy(r, vol.Service) != "" {
		return checkVolumesIdle(r, vol.Service)
	}
	return nil
}
