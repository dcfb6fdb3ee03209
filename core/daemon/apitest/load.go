package apitest

import (
	"context"
	"maps"
	"math"
	"time"

	"github.com/instarhq/instar/core/decide/measure"
)

// Measure sets the measurements of the shop: two instances, of which one gets requests. missing are nodes that do not
// answer.
func (f *Fixture) Measure(missing map[string]string) {
	unknown := math.NaN()
	f.measured.Store(&measure.Load{Missing: maps.Clone(missing), Instances: []measure.Instance{
		{ID: "shop-a", Service: "shop", Revision: 1, Node: "n1", Points: []measure.Point{
			{CPU: 1, Memory: 1 << 24, Requests: 1, Errors: 9, InFlight: 1, Latency: .1},
			{CPU: 1.5, Memory: 1 << 24, Requests: 150, Errors: .5, InFlight: 3, Latency: .02},
			{CPU: unknown, Memory: unknown, Requests: unknown, Errors: unknown, InFlight: unknown, Latency: unknown},
		}},
		{ID: "shop-b", Service: "shop", Revision: 1, Node: "n1", Points: []measure.Point{
			{CPU: .5, Memory: 1 << 25, Requests: unknown, Errors: unknown, InFlight: unknown, Latency: unknown},
		}},
	}})
}

func (f *Fixture) load(context.Context, []string, time.Time, time.Time) (measure.Load, error) {
	if load := f.measured.Load(); load != nil {
		return *load, nil
	}
	return measure.Load{}, nil
}
