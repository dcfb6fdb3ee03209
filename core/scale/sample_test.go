package scale

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
)

// life is an instance with constant measurements since its creation.
func life(now time.Time, age, healthyAfter time.Duration, p measure.Point) Instance {
	inst := Instance{
		Revision: 1, Created: now.Add(-age), Healthy: now.Add(healthyAfter - age),
		Limits: core.Resources{CPU: 2000, Memory: 1 << 30},
	}
	for at := now.Add(-min(age, time.Hour)).Truncate(measure.Step).
		Add(measure.Step); !at.After(now); at = at.Add(measure.Step) {
		p.At = at
		inst.Points = append(inst.Points, p)
	}
	return inst
}

func TestSamples(t *testing.T) {
	t.Parallel()
	now, nan := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC), math.NaN()
	busy := measure.Point{CPU: 1, Memory: 1 << 29, Requests: 50, InFlight: 4, Latency: .2}
	idle := measure.Point{CPU: .02, Memory: 1 << 29, Latency: nan}
	old := func(p measure.Point) Instance { return life(now, time.Hour, 10*time.Second, p) }
	starting := life(now, 16*time.Second, 15*time.Second, measure.Point{
		CPU: 2, Memory: 1 << 29, Requests: 10, Latency: .9,
	})
	late := life(now, 7*time.Second, 6*time.Second, measure.Point{Requests: 30})
	joined := life(now, time.Minute, 54*time.Second, measure.Point{CPU: 1, Requests: nan, InFlight: nan})
	joined.Points[len(joined.Points)-1].Requests = 30
	green := old(measure.Point{CPU: .4, Latency: nan})
	green.Revision = 2
	silent := old(busy)
	silent.Points = nil
	stale := old(busy)
	stale.Points = stale.Points[:len(stale.Points)-4]
	gone := old(busy)
	gone.Created, gone.Healthy = time.Time{}, time.Time{}
	later := Instance{Revision: 1, Created: now.Add(time.Second)}
	unlimited := old(busy)
	unlimited.Limits = core.Resources{}
	only := []Serving{{Revisions: []int{1}}}
	for _, c := range []struct {
		what      string
		measure   core.ScaleMeasure
		instances []Instance
		serving   []Serving
		want      Reading
	}{
		{
			"cpu is a share of the limit", core.MeasureCPU,
			[]Instance{old(busy), old(busy)},
			nil,
			Reading{Load: 1, Instances: 2},
		},
		{"or of a core", core.MeasureCPU, []Instance{unlimited}, nil, Reading{Load: 1, Instances: 1}},
		{"memory", core.MeasureMemory, []Instance{old(busy)}, nil, Reading{Load: .5, Instances: 1}},
		{
			"memory without a limit", core.MeasureMemory,
			[]Instance{unlimited},
			nil,
			Reading{Missing: 1, Failure: "nothing was measured"},
		},
		{
			"what starts has its load apart", core.MeasureCPU,
			[]Instance{old(busy), starting},
			nil,
			Reading{Load: .5, Instances: 1, Starting: 1, StartingLoad: 1},
		},
		{
			"but its requests are requests", core.MeasureRequests,
			[]Instance{old(busy), starting},
			nil,
			Reading{Load: 60, Instances: 2},
		},
		{
			"green works, and not for customers", core.MeasureCPU,
			[]Instance{old(busy), green},
			only,
			Reading{Load: .5, Instances: 1},
		},
		{
			"an instance that existed for two thirds of the tick counts for that part", core.MeasureRequests,
			[]Instance{old(busy), late},
			nil,
			Reading{Load: 70, Instances: 2},
		},
		{
			"one that has started for a minute and served for a third, too", core.MeasureRequests,
			[]Instance{old(busy), joined},
			nil,
			Reading{Load: 60, Instances: 2},
		},
		{"requests in flight", core.MeasureInFlight, []Instance{old(busy)}, nil, Reading{Load: 4, Instances: 1}},
		{
			"an instance without measurements", core.MeasureRequests,
			[]Instance{old(busy), silent},
			nil,
			Reading{Load: 50, Instances: 1, Missing: 1},
		},
		{
			"or with old ones", core.MeasureRequests,
			[]Instance{old(busy), stale},
			nil,
			Reading{Load: 50, Instances: 1, Missing: 1},
		},
		{
			"an instance that is draining had requests", core.MeasureRequests,
			[]Instance{old(busy), gone},
			nil,
			Reading{Load: 100, Instances: 1},
		},
		{"latency", core.MeasureLatency, []Instance{old(busy), old(busy)}, nil, Reading{Load: .4, Instances: 2}},
		{
			"without requests nothing is slow", core.MeasureLatency,
			[]Instance{old(idle)},
			nil,
			Reading{Instances: 1, Idle: true},
		},
		{
			"one that came later was not there", core.MeasureCPU,
			[]Instance{old(busy), later},
			nil,
			Reading{Load: .5, Instances: 1},
		},
		{
			"nothing at all", core.MeasureCPU,
			[]Instance{silent, silent},
			nil,
			Reading{Missing: 2, Failure: "nothing was measured"},
		},
		{"no instance", core.MeasureCPU, nil, nil, Reading{}},
	} {
		spec := hpaSpec(target(c.measure, 1))
		p := Population{Spec: &spec, Instances: c.instances, Serving: c.serving, WarmUp: WarmUp(&spec, c.instances)}
		got := p.At(now).Readings[0]
		if math.Abs(got.Load-c.want.Load) > 1e-9 || math.Abs(got.StartingLoad-c.want.StartingLoad) > 1e-9 {
			t.Errorf("%s: %+v, should be %+v", c.what, got, c.want)
		}
		got.Load, got.StartingLoad = c.want.Load, c.want.StartingLoad
		if got != c.want {
			t.Errorf("%s: %+v, should be %+v", c.what, got, c.want)
		}
	}
}

func TestSamplesOfQueries(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	instances := []Instance{
		life(now, time.Hour, time.Second, measure.Point{}), life(now, time.Hour, time.Second, measure.Point{}),
	}
	for _, c := range []struct {
		number  float64
		err     error
		average bool
		want    Reading
	}{
		{340, nil, false, Reading{Load: 340, Instances: 2}},
		{340, nil, true, Reading{Load: 680, Instances: 2}},
		{math.NaN(), nil, false, Reading{Instances: 2, Failure: "the result of the query is not a number of 0 or more"}},
		{0, errors.New("the source does not answer"), false, Reading{Instances: 2, Failure: "the source does not answer"}},
	} {
		spec := hpaSpec(core.ScaleTarget{
			Name: "queue", Measured: core.Measured{Measure: core.MeasureQuery, Query: "q", Average: c.average}, Value: 50,
		})
		p := Population{Spec: &spec, Instances: instances, Number: func(m *core.Measured, at time.Time) (float64, error) {
			if m.Query != "q" || !at.Equal(now) {
				t.Errorf("asked for %q of %s", m.Query, at)
			}
			return c.number, c.err
		}}
		got := p.At(now).Readings[0]
		got.Idle = false
		if got != c.want {
			t.Errorf("%+v, should be %+v", got, c.want)
		}
	}
}

func TestGapsOfNodes(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	spec := hpaSpec(target(core.MeasureRequests, 1))
	p := Population{
		Spec: &spec, Instances: []Instance{life(now, time.Hour, time.Second, measure.Point{Requests: 5})},
		Gaps: []Gap{{Until: now.Add(-time.Minute), Reason: "n3 did not answer"}},
	}
	if got := p.At(now).Readings[0]; got.Partial != "" {
		t.Errorf("what n3 ran is elsewhere by now: %+v", got)
	}
	if got := p.At(now.Add(-time.Minute)).Readings[0]; got.Partial != "n3 did not answer" || got.Load != 5 {
		t.Errorf("%+v", got)
	}
}

func TestWarmUpIsLearned(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	spec := hpaSpec()
	of := func(healthyAfter ...time.Duration) []Instance {
		var out []Instance
		for _, after := range healthyAfter {
			out = append(out, life(now, time.Hour, after, measure.Point{}))
		}
		return append(out, Instance{Created: now}) // not healthy yet
	}
	for _, c := range []struct {
		instances []Instance
		want      time.Duration
	}{
		{of(), 0},
		{of(40 * time.Second), 40 * time.Second},
		{of(3*time.Second, 4*time.Second, 50*time.Minute), 4 * time.Second}, // one was unhealthy in between
		{of(20 * time.Minute), 5 * time.Minute},
	} {
		if got := WarmUp(&spec, c.instances); got != c.want {
			t.Errorf("%s, should be %s", got, c.want)
		}
	}
	if got := (&Population{Spec: ptr(hpaSpec(target(core.MeasureRequests, 1))), Count: 3}).At(now).
		Readings[0]; got.complete() {
		t.Errorf("no instance runs, and that is taken for no load: %+v", got)
	}
	spec.WarmUp = core.Duration(time.Minute)
	if got := WarmUp(&spec, of(40*time.Second)); got != time.Minute {
		t.Errorf("%s, and a minute is declared", got)
	}
}
