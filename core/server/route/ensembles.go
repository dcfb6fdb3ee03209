package route

import (
	"net/http"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// CheckEnsembles refuses a request that names an ensemble in place of a service, unless the operation works on those.
func (o *Operation) CheckEnsembles(request *http.Request) error {
	names := request.URL.Query()["service"]
	if name := request.PathValue("service"); name != "" {
		names = append(names, name)
	}
	current := RequestOf(request.Context()).State
	if o.Ensembles || len(names) == 0 || current == nil {
		return nil
	}

	v := current.View()
	for _, name := range names {
		// A deleted service with the same name may have left data.
		isLeft := state.Volumes.Seq(v, core.VolumeID(name, request.PathValue("volume"))) != 0 ||
			state.VolumeSnapshots.Seq(v, core.VolumeSnapshotID(name, request.PathValue("snapshot"))) != 0
		if err := state.CheckNotEnsemble(v, name); err != nil && !isLeft {
			return err
		}
	}
	return nil
}
