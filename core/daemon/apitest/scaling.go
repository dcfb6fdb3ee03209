package apitest

import (
	"context"
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/scale"
	"github.com/instarhq/instar/core/state"
)

// scaler records overrides in the fixture, and explains and simulates with a fixed load.
type scaler struct{ f *Fixture }

// Override implements scaling.Commands.
func (s scaler) Override(
	_ context.Context, m core.Meta, service string, count *int, lasts time.Duration,
) (core.Applied, error) {
	if count == nil {
		return s.f.Ops.call(fmt.Sprintf("pause %s for %s", service, lasts), m)
	}
	return s.f.Ops.call(fmt.Sprintf("override %s with %d for %s", service, *count, lasts), m)
}

// Resume implements scaling.Commands.
func (s scaler) Resume(_ context.Context, m core.Meta, service string) (core.Applied, error) {
	return s.f.Ops.call("resume "+service, m)
}

// Scaling gives the shop automatic scaling. until is the end of a pause; zero: there is none.
func (f *Fixture) Scaling(t Reporter, until time.Time) {
	t.Helper()
	s := core.Scaling{
		Format: 1, Service: "shop", Since: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC), Spec: core.ScaleSpec{
			Min: 2, Max: 40, Mode: core.ScaleActs, Tolerance: 0.1,
			Targets: []core.ScaleTarget{
				{Name: "cpu", Measured: core.Measured{Measure: core.MeasureCPU}, Value: 0.7},
				{Name: "queue", Measured: core.Measured{Measure: core.MeasureQuery, Query: "sum(queue_depth)"}, Value: 50},
				{Name: "requests", Measured: core.Measured{Measure: core.MeasureRequests}, Value: 120},
			},
			Out: core.ScalePace{Most: []core.Bound{"4", "100%"}, Every: core.Duration(15 * time.Second)},
			In: core.ScalePace{
				Window: core.Duration(5 * time.Minute), Most: []core.Bound{"100%"}, Every: core.Duration(15 * time.Second),
			},
		},
	}
	if !until.IsZero() {
		s.Override = &core.ScaleOverride{Since: until.Add(-time.Hour), Until: until, By: "local:ann", Reason: "load test"}
	}
	f.Put(t, func(tx *state.Tx) { state.Scalings.Put(tx, "shop", s) })
}

// Explain decides with a load that is always the same, and a source that never answers.
func (s scaler) Explain(_ context.Context, service string) (core.ScaleDecision, error) {
	v := s.f.State.View()
	scaling, err := state.Scalings.Find(v, service)
	if err != nil {
		return core.ScaleDecision{}, err
	}
	svc, _ := state.Services.Get(v, service)
	now := time.Now()
	return scale.Decide(&scale.Input{
		Scaling: scaling, At: now, Count: svc.Count, Samples: []scale.Sample{{At: now, Readings: []scale.Reading{
			{Load: 0.9, Instances: svc.Count}, {Failure: "no answer within 3s"}, {Load: 731, Instances: svc.Count},
		}}},
	}), nil
}

// Simulate returns half an hour in which the load triples for ten minutes. For more than an hour, the data comes from a
// metrics target.
func (scaler) Simulate(
	_ context.Context, _ string, spec *core.ScaleSpec, since time.Duration,
) (scale.Simulation, error) {
	begin := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	var recorded []scale.Recorded
	for at := time.Duration(0); at < 30*time.Minute; at += scale.Tick {
		load := 200.
		if at >= 10*time.Minute && at < 20*time.Minute {
			load = 600
		}
		r := scale.Recorded{At: begin.Add(at), Count: 2}
		for range spec.Targets {
			r.Loads = append(r.Loads, load)
		}
		recorded = append(recorded, r)
	}
	out := scale.Simulate(spec, 5*time.Second, recorded)
	if since > time.Hour {
		out.Sources = []string{"instar/local"}
	}
	return out, nil
}
