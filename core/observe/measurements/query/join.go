package query

import (
	"maps"
	"slices"
	"time"

	"github.com/prometheus/common/model"

	"github.com/instarhq/instar/sdk"
)

// joined returns the series of the best answer. Where it has a gap, the databases of other nodes for the same target
// fill it: each database lacks the time when its node was down, or did not store samples yet. For each time, all values
// come from one answer.
func joined(best *reply, all []reply) []sdk.Series {
	var others []reply
	for _, r := range all {
		if r.String() == best.String() && r.node != best.node && r.err == nil && r.result.Status == sdk.ResultOK {
			others = append(others, r)
		}
	}
	if best.result.Status != sdk.ResultOK || len(others) == 0 {
		return best.result.Series
	}
	slices.SortFunc(others, func(a, b reply) int { return samples(&b.result) - samples(&a.result) })
	var out []sdk.Series
	place := map[uint64]int{} // index in out, by labels
	known := map[time.Time]bool{}
	for _, r := range append([]reply{*best}, others...) {
		added := map[time.Time]bool{}
		for _, s := range r.result.Series {
			lacking := slices.DeleteFunc(slices.Clone(s.Samples), func(p sdk.Sample) bool { return known[p.At.UTC()] })
			if len(lacking) == 0 {
				continue
			}
			key := model.LabelsToSignature(s.Labels)
			if _, is := place[key]; !is {
				place[key] = len(out)
				out = append(out, sdk.Series{Labels: s.Labels, Instance: s.Instance})
			}
			out[place[key]].Samples = append(out[place[key]].Samples, lacking...)
			for _, p := range lacking {
				added[p.At.UTC()] = true
			}
		}
		maps.Copy(known, added)
	}
	for i := range out {
		slices.SortFunc(out[i].Samples, func(a, b sdk.Sample) int { return a.At.Compare(b.At) })
	}
	return out
}
