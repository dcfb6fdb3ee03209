package export

import (
	"math"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// unservedSeries returns the requests that reached no instance. They are rare, so drivers get a sample several times.
func unservedSeries(load *measure.Load) (out []sdk.Series) {
	for service, rates := range load.Unserved {
		series := sdk.Series{
			Labels: map[string]string{sdk.LabelName: "instar_service_unserved_per_second", "service": service},
		}
		for _, rate := range rates {
			series.Samples = append(series.Samples, sdk.Sample{At: rate.At, Value: rate.PerSecond})
		}
		out = append(out, series)
	}
	return out
}

// dropPartialTraffic makes the traffic unknown if a node that may send requests has not answered. A stored sum cannot
// be corrected, and queries would take it for the whole (I16). A later round stores what is known by then.
func dropPartialTraffic(view *state.View, load *measure.Load) {
	isPartial := false
	for node := range load.Missing {
		status, _ := state.NodeStatuses.Get(view, node)
		isPartial = isPartial || status.State != core.NodeDown
	}
	if !isPartial {
		return
	}

	for _, inst := range load.Instances {
		for i := range inst.Points {
			p := &inst.Points[i]
			p.Requests, p.Errors, p.InFlight = math.NaN(), math.NaN(), math.NaN()
		}
	}
}
