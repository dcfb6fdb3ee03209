package export

import (
	"math"
	"time"

	"github.com/prometheus/common/model"

	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// ended is the last value of a series, with Prometheus' meaning "no more samples". Without it, the last sample of a
// replaced instance would be part of every sum for minutes.
var ended = math.Float64frombits(0x7ff0000000000002)

// isGone reports whether an instance does not exist any more, or can never serve again.
func isGone(view *state.View, id string) bool {
	if _, exists := state.Instances.Get(view, id); !exists {
		return true
	}
	status, _ := state.InstanceStatuses.Get(view, id)
	return status.Phase.Over()
}

// ended ends the series that are missing now: those of instances that are gone, and those that a page does not have any
// more. If a page cannot be read, its series continue with their last samples, because a lower sum could cause scaling
// in.
func (e *Exporter) ended(view *state.View, all []*page, now time.Time) []sdk.Series {
	var out []sdk.Series
	end := func(s sdk.Series) {
		out = append(out, sdk.Series{Labels: s.Labels, Instance: s.Instance, Samples: []sdk.Sample{{At: now, Value: ended}}})
	}
	for _, p := range all {
		if p.reason != "" {
			continue
		}
		has := make(map[uint64]bool, len(p.series))
		for _, s := range p.series {
			has[model.LabelsToSignature(s.Labels)] = true
		}
		for _, s := range e.pages[p.instance.ID] {
			if !has[model.LabelsToSignature(s.Labels)] {
				end(s)
			}
		}
		e.pages[p.instance.ID] = p.series
	}
	for id, series := range e.pages {
		if isGone(view, id) {
			for _, s := range series {
				end(s)
			}
			delete(e.pages, id)
		}
	}
	return out
}
