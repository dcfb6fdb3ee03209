package state

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// DataOn returns the volumes that the cluster would lose with a node: those that instar manages, and sources that a
// service still declares.
func DataOn(r Reader, node string) (volumes []core.Volume) {
	for id, vol := range Volumes.All(r) {
		if !vol.Exists() || vol.Node != node {
			continue
		}

		isSame := func(other core.Volume) bool { return other.ID() == id }
		if vol.Source == "" || slices.ContainsFunc(DesiredVolumes(r, vol.Service), isSame) {
			volumes = append(volumes, vol)
		}
	}
	return volumes
}
