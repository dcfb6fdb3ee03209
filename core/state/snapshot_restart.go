package state

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// freezingDrivers are known to report the control groups of their instances.
var freezingDrivers = []string{"process", "docker"}

// WhySnapshotReplaces predicts why the next snapshot of a volume replaces an instance; empty: no reason is known. Only
// the node finds out for sure, when it tries the freeze.
func WhySnapshotReplaces(r Reader, v *core.VolumeView) string {
	spec := ServingSpec(r, v.Volume.Service)
	switch declared := spec.SnapshotWay(OnlyVolume(v.Volume.Name)); {
	case len(v.Instances) == 0 || v.SnapshotBy == "":
		return ""
	case v.SnapshotBy == core.SnapshotByRestart:
		return "its snapshots are taken by a restart"
	case declared != "": // a freeze that is declared fails instead
		return ""
	case v.LastSnapshot != nil && v.LastSnapshot.Frozen:
		return ""
	case !slices.Contains(freezingDrivers, spec.Compute.Driver):
		return "the driver " + spec.Compute.Driver + " is not known to support a freeze"
	case v.LastSnapshot != nil && v.LastSnapshot.NotFrozen != "":
		return "it could not be frozen for the last snapshot"
	}
	return ""
}
