package replica

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// addNewVolumes completes a copy whose source was lost before the first round with an added volume. Otherwise no
// failover could use the data of the others. Such a volume is empty, as it was when it was created, so the copy counts
// as at least that old. The caller holds h.rounds.
func (h *holder) addNewVolumes(held volumedir.Held) error {
	view, dir := h.view(), h.cfg.Dir
	var added []core.Volume
	for _, name := range h.replica.Volumes {
		if dir.Holds(&held, []core.VolumeName{name}) {
			continue
		}

		vol, _ := state.Volumes.Get(view, name.ID())
		wasCopied := slices.ContainsFunc(held.Volumes, func(v core.VolumeName) bool { return v.ID() == name.ID() })
		if wasCopied || !volumedir.BeginsEmpty(&vol) {
			return nil
		}
		added = append(added, vol)
	}
	if len(added) == 0 || len(added) == len(h.replica.Volumes) {
		return nil
	}

	held.Volumes = slices.Clone(held.Volumes)
	for _, vol := range added {
		name := core.VolumeName{Service: vol.Service, Name: vol.Name, Number: vol.Number}
		declared, _ := state.ServingSpec(view, vol.Service).Volume(vol.Name)
		if err := dir.ReplicaSlots(name).CreateEmpty(held.Slot, volumedir.FirstMode(declared.Shared)); err != nil {
			return err
		}

		held.Volumes = append(held.Volumes, name)
		if vol.Created.Before(held.Taken) {
			held.Taken = vol.Created
		}
	}

	if err := dir.WriteHeld(&held); err != nil {
		return err
	}
	h.locked(func() { h.held = held })
	return nil
}
