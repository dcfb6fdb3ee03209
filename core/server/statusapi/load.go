package statusapi

import (
	"context"
	"math"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// maxAge is the maximum age of a measurement that is shown as current.
const maxAge = 6 * measure.Step

// Load has the operations that show the measurements of instances.
type Load struct {
	State *state.State
	// Measure returns the measurements of all nodes after from and up to to; services nil: all services.
	Measure func(ctx context.Context, services []string, from, to time.Time) (measure.Load, error)
	Query   func(ctx context.Context, q core.MetricsQuery) (core.MetricsAnswer, error) // asks the metrics targets
	Now     func() time.Time
}

type loadInput struct {
	Service string `query:"service" maxLength:"63" doc:"Only of this service; empty: all"`
}

// Routes returns the operations.
func (h Load) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "show-load", Path: "GET /v1/load",
			Summary: "Current CPU, memory and requests of instances",
			Roles:   route.Everyone, Scope: route.EachItem,
		}, h.show),
		route.JSON(route.Operation{
			ID: "show-load-history", Path: "GET /v1/services/{service}/load",
			Summary: "CPU, memory and requests of a service over time",
			Roles:   route.Everyone, Scope: route.PathService,
		}, h.history),
	}
}

func (h Load) show(ctx context.Context, in *loadInput) (core.Load, error) {
	load, err := h.load(ctx, in.Service)
	caller := route.ReaderOf(ctx)
	load.Services, load.Instances = route.Readable(caller, load.Services), route.Readable(caller, load.Instances)
	return load, err
}

// load returns all instances, also those without measurements.
func (h Load) load(ctx context.Context, service string) (core.Load, error) {
	v := h.State.View()
	services, all := []string(nil), state.Instances.All(v)
	if service != "" {
		if _, err := state.Services.Find(v, service); err != nil {
			return core.Load{}, err
		}
		services, all = []string{service}, state.Instances.By(v, state.ByService, service)
	}
	now := h.Now()
	measured, err := h.Measure(ctx, services, now.Add(-maxAge), now)
	if err != nil {
		return core.Load{}, err
	}
	figures := make(map[string]core.Figures, len(measured.Instances))
	for i := range measured.Instances {
		figures[measured.Instances[i].ID] = latest(measured.Instances[i].Points)
	}
	out := core.Load{
		At: now.UTC(), Services: []core.ServiceLoad{}, Instances: []core.InstanceLoad{}, Missing: measured.Missing,
	}
	sums := map[string]*sum{}
	for id, inst := range all {
		if inst.Run != "" {
			continue // runs a task
		}
		f := figures[id]
		out.Instances = append(out.Instances, core.InstanceLoad{
			Instance: id, Service: inst.Service, Revision: inst.Revision, Node: inst.Node, Figures: f,
		})
		if sums[inst.Service] == nil {
			sums[inst.Service] = &sum{}
		}
		sums[inst.Service].add(&f)
	}
	for name := range state.Services.All(v) {
		if service != "" && name != service {
			continue
		}
		of := core.ServiceLoad{Service: name}
		if total := sums[name]; total != nil {
			of.Instances, of.Figures = total.instances, total.Figures
		}
		if rates := measured.Unserved[name]; len(rates) > 0 {
			of.Figures = withUnserved(of.Figures, rates[len(rates)-1])
		}
		out.Services = append(out.Services, of)
	}
	return out, nil
}

// withUnserved adds the requests that reached no instance to the figures of a service.
func withUnserved(f core.Figures, rate measure.Rate) core.Figures {
	total := sum{Figures: f}
	if rate.PerSecond > 0 { // else unknown figures stay unknown
		total.add(&core.Figures{Requests: &rate.PerSecond, Errors: &rate.PerSecond})
	}
	return total.Figures
}

// latest returns the last value of each kind.
func latest(points []measure.Point) core.Figures {
	var f core.Figures
	for i := range points {
		p := points[i]
		for _, one := range []struct {
			value float64
			to    **float64
		}{
			{p.CPU, &f.CPU},
			{p.Memory, &f.Memory},
			{p.Requests, &f.Requests},
			{p.Errors, &f.Errors},
			{p.InFlight, &f.InFlight},
			{p.Latency, &f.Latency},
		} {
			if !math.IsNaN(one.value) {
				*one.to = &one.value
			}
		}
	}
	return f
}

// sum adds up the measurements of a service's instances.
type sum struct {
	core.Figures
	instances          int
	latencies, weights float64 // sums for the weighted mean of the latency
}

func (s *sum) add(f *core.Figures) {
	s.instances++
	for _, one := range []struct{ to, value **float64 }{
		{&s.CPU, &f.CPU},
		{&s.Memory, &f.Memory},
		{&s.Requests, &f.Requests},
		{&s.Errors, &f.Errors},
		{&s.InFlight, &f.InFlight},
	} {
		if *one.value == nil {
			continue
		}
		total := **one.value
		if *one.to != nil {
			total += **one.to
		}
		*one.to = &total
	}
	if f.Latency == nil {
		return
	}
	weight := 1e-9 // so that instances without requests count only if no instance has any
	if f.Requests != nil {
		weight += *f.Requests
	}
	s.latencies, s.weights = s.latencies+weight**f.Latency, s.weights+weight
	mean := s.latencies / s.weights
	s.Latency = &mean
}
