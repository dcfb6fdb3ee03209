package state

import "github.com/instarhq/instar/core"

// SuccessorOf returns the managed volume that has replaced the source of a service's volume, and has newer data.
func SuccessorOf(r Reader, service string, v *core.VolumeSpec) (core.Volume, bool) {
	if v.Source == "" {
		return core.Volume{}, false
	}

	for _, owner := range VolumeGroup(r, service) {
		for _, vol := range Volumes.By(r, ByService, owner) {
			isNewer := vol.Exists() && vol.Source == "" && !vol.IsAdopting()
			if isNewer && vol.HasOriginal(v.Source) && (owner == service || borrows(r, service, owner, OnlyVolume(vol.Name))) {
				return vol, true
			}
		}
	}
	return core.Volume{}, false
}

// EndedAdoption returns the adoption of a volume for when its data comes from elsewhere; nil if it has none.
func EndedAdoption(vol *core.Volume) *core.VolumeAdoption {
	if vol.Adopts == nil {
		return nil
	}

	ended := *vol.Adopts
	ended.Done = true
	return &ended
}

// PastAdoption returns what a new volume inherits from the removed one with its name: that an original is outdated.
func PastAdoption(removed *core.Volume) *core.VolumeAdoption {
	if removed.Adopts == nil || removed.BeginsAdopted() && !removed.Adopts.Done {
		return nil
	}
	return removed.Adopts
}
