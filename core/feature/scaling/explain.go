package scaling

import (
	"context"
	"math"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/scale"
	"github.com/instarhq/instar/core/state"
)

// Explain returns the decision for a service now, without writing it. It works on any node.
func (f *Feature) Explain(ctx context.Context, name string) (core.ScaleDecision, error) {
	c := f.NewController(f.Autoscale)
	view := c.State.View()
	scaling, exists := state.Scalings.Get(view, name)
	if !exists {
		return core.ScaleDecision{}, core.Errorf(core.CodeNotFound, "service %q has no automatic scaling", name).
			WithObject(core.KindScaling, name).WithHint("declare it with a scale block")
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	at, s := c.Now().Add(-settle).Truncate(scale.Tick), newService(&scaling)
	c.load(ctx, map[string]*service{name: s}, at, false)
	t := &turn{Controller: c, view: view, at: at, rooms: rooms{view: view}, sources: sources{queries: c.Queries}}
	d, _, ok := t.decide(ctx, s)
	if !ok {
		return core.ScaleDecision{}, core.Errorf(core.CodeNotFound, "service %q does not exist", name).
			WithObject(core.KindService, name)
	}
	return d, nil
}

// Simulate says how a service would have scaled with a declaration. It uses the measurements of the nodes, and for
// longer periods those of metrics drivers. It works on any node.
func (f *Feature) Simulate(
	ctx context.Context, name string, spec *core.ScaleSpec, since time.Duration,
) (scale.Simulation, error) {
	if since <= 0 || since > maxPast {
		return scale.Simulation{}, core.Errorf(core.CodeInvalid, "a simulation covers up to %g days, not %g hours",
			maxPast.Hours()/24, since.Hours()).
			WithHint("simulate with -since 7d, for example")
	}
	c := f.NewController(f.Autoscale)
	view := c.State.View()
	svc, err := state.Services.Find(view, name)
	if err != nil {
		return scale.Simulation{}, err
	}
	at := c.Now().Add(-settle).Truncate(scale.Tick)
	scaling := core.Scaling{Service: name, Spec: *spec}
	s := newService(&scaling)
	t := &turn{Controller: c, view: view, at: at, sources: sources{queries: c.Queries}}
	if since > measure.Keep {
		return t.simulatePast(ctx, s, &svc, spec, since)
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	s.span = since
	c.load(ctx, map[string]*service{name: s}, at, false)
	warmUp := t.population(s, &scaling).WarmUp
	t.sample(ctx, s, &scaling, svc.Count)
	return scale.Simulate(spec, warmUp, recorded(s.samples, svc.Count)), nil
}

// recorded converts samples, beginning with the first one that has data. count is the current count.
func recorded(samples []scale.Sample, count int) []scale.Recorded {
	out := make([]scale.Recorded, 0, len(samples))
	for i := range samples {
		r, seen := scale.Recorded{At: samples[i].At, Loads: make([]float64, len(samples[i].Readings))}, false
		for j := range samples[i].Readings {
			reading := &samples[i].Readings[j]
			seen = seen || reading.Instances+reading.Starting > 0
			r.Count = max(r.Count, reading.Instances+reading.Missing+reading.Starting)
			r.Loads[j] = reading.Load + reading.StartingLoad
			if reading.Failure != "" {
				r.Loads[j] = math.NaN()
			}
		}
		if !seen && len(out) == 0 && len(r.Loads) > 0 {
			continue // the service did not exist yet
		}
		if r.Count == 0 {
			r.Count = count
			if len(out) > 0 {
				r.Count = out[len(out)-1].Count
			}
		}
		out = append(out, r)
	}
	return out
}
