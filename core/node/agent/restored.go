package agent

import (
	"maps"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// nameRestore tells a member of an ensemble from which restore its data descends. Its files cannot show that, and a
// database must then distrust what it has stored elsewhere, such as the result of its last election.
func nameRestore(r state.Reader, spec *sdk.InstanceSpec) {
	restore, _ := state.VolumeRestores.Get(r, spec.Service)
	if restore.Member.Ensemble == "" || restore.State != core.VolumeRestored {
		return
	}

	for _, vol := range state.DesiredVolumes(r, spec.Service) {
		// The record outlives a volume that was removed and created again.
		if restore.Has(vol.Name) && !vol.Created.After(restore.Ended) {
			env := map[string]string{"INSTAR_RESTORE": restore.Name}
			maps.Copy(env, spec.Env)
			spec.Env = env
			return
		}
	}
}
