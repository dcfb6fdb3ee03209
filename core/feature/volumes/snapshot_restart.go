package volumes

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/admission"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// whySnapshotReplaces predicts why the next snapshot of a volume replaces an instance; empty: no reason is known. Only
// the node finds out for sure, when it tries the freeze.
func whySnapshotReplaces(r state.Reader, v *core.VolumeView) string {
	spec := state.ServingSpec(r, v.Volume.Service)
	switch declared := spec.SnapshotWay(state.OnlyVolume(v.Volume.Name)); {
	case len(v.Instances) == 0 || v.SnapshotBy == "":
		return ""
	case v.SnapshotBy == core.SnapshotByRestart:
		return "its snapshots are taken by a restart"
	case declared != "": // a freeze that is declared fails instead
		return ""
	case v.LastSnapshot != nil && v.LastSnapshot.Frozen:
		return ""
	case !admission.DriverCan(r, spec.Compute.Driver, sdk.CapFreeze):
		return "the driver " + spec.Compute.Driver + " is not known to support a freeze"
	case v.LastSnapshot != nil && v.LastSnapshot.NotFrozen != "":
		return "it could not be frozen for the last snapshot"
	}
	return ""
}
