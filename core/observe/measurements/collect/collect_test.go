package collect

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// plane is a data plane with counters that a test sets.
type plane struct {
	sdk.Traffic
	seen map[string]sdk.Observation
	err  error
}

func (p *plane) Observe(_ context.Context, route string) (sdk.Observation, error) {
	return p.seen[route], p.err
}

// drivers is a node with one data plane.
type drivers struct{ plane *plane }

func (d drivers) Targets() []core.Target {
	return []core.Target{{Kind: core.DriverTraffic, Driver: "proxy", Name: "local", Scope: core.ScopeNode, Healthy: true}}
}
func (d drivers) Drivers() []core.Driver                      { return nil }
func (d drivers) Compute(string, string) (sdk.Compute, error) { return nil, errors.New("none") }
func (d drivers) Traffic(string, string) (sdk.Traffic, error) { return d.plane, nil }

// newCollector returns the collector of a node with two instances of one service, and two routes to them.
func newCollector(t testing.TB) (*Collector, *plane) {
	t.Helper()
	st := state.New(coretest.NewStore())
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := st.Run(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("state: %v", err)
		}
	})
	t.Cleanup(func() { cancel(); running.Wait() })
	_, err := st.Update(t.Context(), core.Meta{Principal: "controller", Verb: "test.put"}, func(tx *state.Tx) error {
		for _, id := range []string{"a", "b"} {
			state.Instances.Put(tx, id, core.Instance{Format: 1, ID: id, Service: "shop", Revision: 1, Node: "n1"})
		}
		for _, name := range []string{"one", "two"} {
			state.Routes.Put(tx, name, core.Route{
				Format: 1, Name: name, Service: "shop", Generation: 1, Spec: core.RouteSpec{Name: name, Driver: "proxy"},
			})
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	p := &plane{seen: map[string]sdk.Observation{}}
	return New(Config{Node: "n1", State: st, Drivers: drivers{p}, Logger: hclog.NewNullLogger()}), p
}

// points returns the measurements of an instance by time.
func points(t *testing.T, c *Collector, id string) map[time.Time]measure.Point {
	t.Helper()
	load, err := c.Load(t.Context(), []string{"shop"}, time.Now().Add(-10*time.Minute), time.Now().Add(measure.Step))
	if err != nil {
		t.Fatal(err)
	}
	out := map[time.Time]measure.Point{}
	for _, instance := range load.Instances {
		for _, p := range instance.Points {
			if instance.ID == id {
				out[p.At] = p
			}
		}
	}
	return out
}

// A rate is either correct or unknown, never negative and never too high, whatever happens to the counters: endpoints
// leave and return, the data plane restarts, or it does not answer.
func TestCountersThatBeginAgain(t *testing.T) {
	c, p := newCollector(t)
	for seed := range uint64(40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 3))
			c.history, c.counters = measure.NewHistory(), nil
			begin := time.Now().Truncate(measure.Step).Add(-60 * measure.Step)
			counted, joined := map[string]uint64{}, map[string]bool{}
			sent := map[int]float64{} // to a, by pass
			failed := map[int]bool{}
			known := 0
			for n := range 60 {
				total := 0
				for _, route := range []string{"one", "two"} {
					requests := random.IntN(500)
					total += requests
					counted[route] += uint64(requests)
					switch random.IntN(12) {
					case 0: // the endpoint has returned, or the data plane has restarted
						counted[route] = uint64(random.IntN(requests + 1))
					case 1:
						joined[route] = false
					default:
						joined[route] = true
					}
					seen := sdk.Observation{Route: route}
					if joined[route] {
						seen.Pools = []sdk.PoolObservation{
							{
								Revision: 1, Endpoints: []sdk.EndpointObservation{
									{ID: "a", Address: "x", Requests: counted[route], Errors: counted[route] / 2},
								},
							},
						}
					}
					p.seen[route] = seen
				}
				p.err = nil
				if random.IntN(15) == 0 {
					p.err, failed[n] = sdk.Unavailable(0, "it is restarted"), true
				}
				sent[n] = float64(total) / measure.Step.Seconds()
				for _, counters := range c.counters { // a pass takes no time in a test
					for i := range counters {
						counters[i].at = counters[i].at.Add(-measure.Step)
					}
				}
				c.pass(t.Context(), begin.Add(time.Duration(n)*measure.Step))
			}
			for at, point := range points(t, c, "a") {
				n := int(at.Sub(begin) / measure.Step)
				if math.IsNaN(point.Requests) {
					continue
				}
				known++
				most := 0.0 // after passes without an answer, the rate is the mean since the last answer
				for back := n; back == n || back >= 0 && failed[back]; back-- {
					most = max(most, sent[back])
				}
				if point.Requests < 0 || point.Requests > most*1.01+1 {
					t.Errorf("pass %d: %v requests a second, but only %v were sent", n, point.Requests, most)
				}
				if point.Errors < 0 || point.Errors > point.Requests+1 {
					t.Errorf("pass %d: %v errors of %v requests", n, point.Errors, point.Requests)
				}
			}
			if known < 10 {
				t.Errorf("of 60 passes only %d are known", known)
			}
		})
	}
}

// The usage of instances is the difference between samples, for any interval between them. A driver that measures
// rarely causes no gaps, and a clock change causes no false peaks.
func TestUsageOfSamples(t *testing.T) {
	c, _ := newCollector(t)
	begin := time.Now().Truncate(measure.Step).Add(-5 * time.Minute)
	type sample struct {
		received, clock int     // seconds since the beginning
		cpu             float64 // CPU seconds since the start of the instance
	}
	for name, test := range map[string]struct {
		samples []sample
		want    map[int]float64 // by point
	}{
		"every step":         {[]sample{{0, 0, 1}, {5, 5, 2}, {10, 10, 7}}, map[int]float64{1: .2, 2: 1}},
		"a moment late":      {[]sample{{0, 0, 0}, {6, 6, 6}, {10, 10, 10}}, map[int]float64{1: 1, 2: 1}},
		"seldom":             {[]sample{{0, 0, 0}, {20, 20, 10}}, map[int]float64{1: .5, 2: .5, 3: .5, 4: .5}},
		"too seldom to know": {[]sample{{0, 0, 0}, {100, 100, 100}, {105, 105, 105}}, map[int]float64{21: 1}},
		"more often": {
			[]sample{{0, 0, 0}, {1, 1, 1}, {2, 2, 2}, {5, 5, 5}, {6, 6, 6}, {10, 10, 10}}, map[int]float64{1: 1, 2: 1},
		},
		"counts from 0 again": {[]sample{{0, 0, 100}, {5, 5, 1}, {10, 10, 6}}, map[int]float64{2: 1}},
		"clock set forward":   {[]sample{{0, 0, 0}, {5, 30, 5}, {10, 35, 10}}, map[int]float64{7: 1}},
		"clock set back":      {[]sample{{0, 20, 0}, {5, 21, 5}, {10, 26, 10}, {15, 31, 15}}, map[int]float64{6: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			c.history = measure.NewHistory()
			last := map[string]used{}
			for _, s := range test.samples {
				c.noteUsage(last, []sdk.Usage{
					{ID: "a", At: begin.Add(time.Duration(s.clock) * time.Second), CPUNanos: uint64(s.cpu * 1e9), Memory: 77},
					{ID: "not in the state", At: begin.Add(time.Duration(s.clock) * time.Second), CPUNanos: 1},
				}, begin.Add(time.Duration(s.received)*time.Second))
			}
			got := map[int]float64{}
			for at, p := range points(t, c, "a") {
				if p.Memory != 77 && !math.IsNaN(p.CPU) {
					t.Errorf("memory %v", p.Memory)
				}
				if !math.IsNaN(p.CPU) {
					got[int(at.Sub(begin)/measure.Step)] = math.Round(p.CPU*1e4) / 1e4
				}
			}
			if fmt.Sprint(got) != fmt.Sprint(test.want) {
				t.Errorf("%v cores, want %v", got, test.want)
			}
		})
	}
}

func TestUnmeasuredMemoryIsUnknown(t *testing.T) {
	c, _ := newCollector(t)
	begin := time.Now().Truncate(measure.Step).Add(-time.Minute)
	last := map[string]used{}
	c.noteUsage(last, []sdk.Usage{{ID: "a"}}, begin)
	c.noteUsage(last, []sdk.Usage{{ID: "a", CPUNanos: uint64(measure.Step)}}, begin.Add(measure.Step))

	got := points(t, c, "a")
	for _, p := range got {
		if p.CPU != 1 || !math.IsNaN(p.Memory) {
			t.Errorf("%+v, want one core, and unknown memory", p)
		}
	}
	if len(got) != 1 {
		t.Errorf("%d points, want one", len(got))
	}
}

func TestUnservedRequestsCountForTheService(t *testing.T) {
	c, p := newCollector(t)
	begin := time.Now().Truncate(measure.Step).Add(-time.Minute)
	for n, count := range []uint64{0, 0, 360, 360} {
		p.seen["one"] = sdk.Observation{Route: "one", Unserved: count}
		c.pass(t.Context(), begin.Add(time.Duration(n)*measure.Step))
	}

	load, err := c.Load(t.Context(), nil, begin, time.Now())
	if err != nil || len(load.Instances) > 0 {
		t.Fatalf("%+v, %v; want no instances", load, err)
	}
	if rates := load.Unserved["shop"]; len(rates) != 2 || rates[0].PerSecond <= 0 || rates[1].PerSecond != 0 {
		t.Errorf("the rates are %v, want one with requests and one without", rates)
	}
	if sum := c.history.CountRequests(begin, time.Now())["shop"]; sum.Failed == 0 || sum.Failed != sum.Total {
		t.Errorf("the status gets %+v, want only failures", sum)
	}
}
