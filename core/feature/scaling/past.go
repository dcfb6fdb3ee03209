package scaling

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/scale"
	"github.com/instarhq/instar/core/state"
)

const (
	// maxPoints limits the points of a series that a simulation reads, and pointsAtOnce those of one query, because
	// drivers limit the time and memory of a query.
	maxPoints      = 2000
	pointsPerQuery = 250
	// pastTimeout limits the time for all queries of a simulation.
	pastTimeout = time.Minute
	// maxPast is the longest simulation, because it makes a decision for every tick.
	maxPast = 31 * 24 * time.Hour
)

// stored lists the metrics of instances that drivers store, with their fields in a point.
var stored = []struct {
	name  string
	field func(*measure.Point) *float64
}{
	{"instar_instance_cpu_cores", func(p *measure.Point) *float64 { return &p.CPU }},
	{"instar_instance_memory_bytes", func(p *measure.Point) *float64 { return &p.Memory }},
	{"instar_instance_requests_per_second", func(p *measure.Point) *float64 { return &p.Requests }},
	{"instar_instance_requests_in_flight", func(p *measure.Point) *float64 { return &p.InFlight }},
	{"instar_instance_latency_p99_seconds", func(p *measure.Point) *float64 { return &p.Latency }},
}

// past reads older measurements from metrics targets.
type past struct {
	*turn
	service *service
	current int // the revision whose limits stand for those of deleted revisions
	step    time.Duration
	targets map[string]bool // those that had measurements of the service
}

// samples returns one sample for each step, with the mean of the minute before it.
func (p *past) samples(ctx context.Context, population *scale.Population, since time.Duration) ([]scale.Sample, error) {
	ctx, cancel := context.WithTimeout(ctx, pastTimeout)
	defer cancel()
	var out []scale.Sample
	for left := int(since / p.step); left > 0; left -= pointsPerQuery {
		points := min(left, pointsPerQuery)
		end := p.at.Add(-time.Duration(left-points) * p.step)
		instances, err := p.instances(ctx, end, points)
		if err != nil {
			return nil, err
		}
		population.Number, err = p.numbers(ctx, population.Spec, end, points)
		if err != nil {
			return nil, err
		}
		for i := points - 1; i >= 0; i-- {
			at := end.Add(-time.Duration(i) * p.step)
			population.Instances = population.Instances[:0]
			for _, inst := range instances[at.UnixMilli()] {
				population.Instances = append(population.Instances, *inst)
			}
			out = append(out, population.At(at))
		}
	}
	return out, nil
}

// instances returns the measured instances for each time, in Unix milliseconds.
func (p *past) instances(ctx context.Context, end time.Time, points int) (map[int64]map[string]*scale.Instance, error) {
	answers, errs := make([]core.MetricsAnswer, len(stored)), make([]error, len(stored))
	var group sync.WaitGroup
	for i := range stored {
		group.Go(func() {
			text := fmt.Sprintf("avg_over_time(%s{service=%q}[1m])", stored[i].name, p.service.name)
			answers[i], errs[i] = p.query(ctx, core.Measured{Query: text}, end, points)
		})
	}
	group.Wait()
	out := map[int64]map[string]*scale.Instance{}
	for i := range stored {
		if core.IsNotFound(errs[i]) {
			return nil, notStored("%w", errs[i])
		}
		if errs[i] != nil {
			return nil, errs[i]
		}
		for _, series := range answers[i].Series {
			p.targets[answers[i].Target] = true
			id := series.Labels["instance"]
			revision, _ := strconv.Atoi(series.Labels["revision"]) // 0, which no revision has, if it is missing
			for _, sample := range series.Samples {
				if sample.Value == nil {
					continue
				}
				key := sample.At.UnixMilli()
				if out[key] == nil {
					out[key] = map[string]*scale.Instance{}
				}
				if out[key][id] == nil {
					out[key][id] = p.instance(revision, sample.At)
				}
				*stored[i].field(&out[key][id].Points[0]) = *sample.Value
			}
		}
	}
	return out, nil
}

// instance returns an instance that served at a time.
func (p *past) instance(revision int, at time.Time) *scale.Instance {
	limits := revision
	if _, exists := state.Revisions.Get(p.view, core.RevisionID(p.service.name, revision)); !exists {
		limits = p.current
	}
	begin, none := at.Add(-scale.Tick), math.NaN()
	return &scale.Instance{
		Revision: revision, Created: begin, Healthy: begin, Limits: p.service.limitsOf(p.view, limits),
		Points: []measure.Point{
			{At: at, CPU: none, Memory: none, Requests: none, Errors: none, InFlight: none, Latency: none},
		},
	}
}

// numbers runs the queries of all targets and steps, each for all times.
func (p *past) numbers(
	ctx context.Context, spec *core.ScaleSpec, end time.Time, points int,
) (func(*core.Measured, time.Time) (float64, error), error) {
	type key struct {
		measured core.Measured
		at       int64
	}
	values := map[key]float64{}
	var asked []core.Measured
	for i := range spec.Targets {
		asked = append(asked, spec.Targets[i].Measured)
	}
	for i := range spec.Steps {
		asked = append(asked, spec.Steps[i].Measured)
	}
	for _, m := range asked {
		if m.Measure != core.MeasureQuery {
			continue
		}
		answer, err := p.query(ctx, m, end, points)
		if err != nil {
			return nil, err
		}
		if len(answer.Series) > 1 {
			return nil, core.Errorf(core.CodeInvalid, "the query %q returns %d series, not one number",
				m.Query, len(answer.Series)).
				WithHint("put sum(…) around it")
		}
		for _, series := range answer.Series {
			for _, sample := range series.Samples {
				if sample.Value != nil {
					values[key{m, sample.At.UnixMilli()}] = *sample.Value
				}
			}
		}
	}
	return func(m *core.Measured, at time.Time) (float64, error) {
		if value, known := values[key{*m, at.UnixMilli()}]; known {
			return value, nil
		}
		return 0, core.Errorf(core.CodeNotFound, "no data")
	}, nil
}

// query returns the series within a period.
func (p *past) query(ctx context.Context, m core.Measured, end time.Time, points int) (core.MetricsAnswer, error) {
	answer, err := p.Queries.Query(ctx, core.MetricsQuery{
		Text: m.Query, Target: m.Source, At: end, Window: time.Duration(points) * p.step, Step: p.step,
	})
	if answer.Status == core.MetricsStale {
		answer.Series = nil
	}
	return answer, err
}

// notStored returns an error that says why there are no older measurements, and what to do.
func notStored(format string, args ...any) error {
	return core.Errorf(core.CodeNotFound, "nodes keep only the last hour, and "+format, args...).
		WithHint("install instar-metrics-instar beside instard and start instard again: it keeps measurements from " +
			"then on. Until then use -since 1h")
}

// simulatePast is Simulate for a period that is longer than nodes keep measurements.
func (t *turn) simulatePast(
	ctx context.Context, s *service, svc *core.Service, spec *core.ScaleSpec, since time.Duration,
) (scale.Simulation, error) {
	population := t.population(s, &core.Scaling{Service: svc.Name, Spec: *spec})
	warmUp := population.WarmUp
	population.Count, population.WarmUp = svc.Count, 0
	// It is unknown which revision served before the oldest stored rollout.
	population.Serving = slices.DeleteFunc(population.Serving, func(s scale.Serving) bool { return s.Since.IsZero() })
	p := &past{
		turn: t, service: s, current: max(svc.Active, svc.Revision),
		step: (since / maxPoints).Truncate(time.Minute) + time.Minute, targets: map[string]bool{},
	}
	samples, err := p.samples(ctx, population, since)
	if err != nil {
		return scale.Simulation{}, err
	}
	if len(p.targets) == 0 {
		return scale.Simulation{}, notStored("no metrics driver has measurements of service %q", svc.Name)
	}
	out := scale.Simulate(spec, warmUp, recorded(samples, svc.Count))
	out.Sources = slices.Sorted(maps.Keys(p.targets))
	return out, nil
}
