package planning

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// DataOf is state.DataOf, and also knows whether the node of each copy can run the service.
func DataOf(r state.Reader, service string, measured []core.VolumeReplicaView, now time.Time) core.ServiceData {
	data := state.DataOf(r, service, measured, now)
	g, _ := state.ReplicatedOf(r, service)
	for i := range data.Places {
		p := &data.Places[i]
		if p.Kind != core.DataCopy || p.Command == "" {
			continue
		}

		_, refusal := Move{Service: g.Service, From: g.Node, To: p.Node, FromCopy: true}.Target(r)
		if refusal != nil {
			p.Command, p.Remedy = "", nil
			p.Trouble = refusal.Message
		}
	}
	return data
}
