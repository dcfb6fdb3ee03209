package analyses_test

import (
	"context"
	"errors"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/deploy/analyses"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// world has a canary of the shop whose step should end, and measurements that a test sets.
type world struct {
	*testing.T
	state *state.State
	since time.Time // when the step began

	// answer returns the requests and errors a second of a revision at a time. NaN: unknown.
	answer  func(revision int, at time.Time) (requests, errors float64)
	missing map[string]string
	err     error
	number  func(query string) (float64, error)
}

const pause = 5 * time.Minute

// LoadLatencies implements analyses.Measures.
func (w *world) LoadLatencies(_ context.Context, service string, from, to time.Time) (measure.Load, error) {
	load := measure.Load{Missing: w.missing, Latencies: map[string]map[int]*measure.Histogram{service: {}}}
	for revision := 1; revision <= 2; revision++ {
		inst := measure.Instance{ID: service, Service: service, Revision: revision}
		latencies := &measure.Histogram{}
		for at := from.Truncate(measure.Step).Add(measure.Step); !at.After(to); at = at.Add(measure.Step) {
			requests, failed := w.answer(revision, at)
			inst.Points = append(inst.Points, measure.Point{At: at, CPU: requests / 1000, Requests: requests, Errors: failed})
			if !math.IsNaN(requests) {
				latencies.Add(20*time.Millisecond, requests*measure.Step.Seconds())
			}
		}
		load.Instances, load.Latencies[service][revision] = append(load.Instances, inst), latencies
	}
	return load, w.err
}

func (w *world) config() analyses.Config {
	return analyses.Config{State: w.state, Measures: w, Queries: w, Now: time.Now, Logger: hclog.NewNullLogger()}
}

// Number implements analyses.Queries.
func (w *world) Number(_ context.Context, m core.Measured, _ time.Time) (float64, error) {
	return w.number(m.Query)
}

func newWorld(t *testing.T, spec core.AnalysisSpec) *world {
	t.Helper()
	w := &world{T: t, state: state.New(coretest.NewStore()), since: time.Now().Truncate(measure.Step).Add(-pause)}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = w.state.Run(ctx) })
	t.Cleanup(func() { cancel(); running.Wait() })
	w.answer = func(int, time.Time) (float64, float64) { return 10, 0 }
	_, err := w.state.Update(t.Context(), core.Meta{Principal: "test", Verb: "test.put"}, func(tx *state.Tx) error {
		state.Services.Put(tx, "shop", core.Service{
			Format: 1, Name: "shop", Count: 1, Active: 1, Revision: 2, Revisions: 2, Rollouts: 1,
		})
		for n := 1; n <= 2; n++ {
			state.Revisions.Put(tx, core.RevisionID("shop", n),
				core.Revision{Format: 1, Service: "shop", Number: n, Spec: core.Spec{
					Routes: []core.RouteSpec{{Name: "shop", Driver: "proxy", Protocol: core.ProtocolHTTP}},
				}})
		}
		state.Drivers.Put(tx, "n1/traffic/proxy", core.Driver{
			Format: 1, Node: "n1", Kind: core.DriverTraffic, Name: "proxy", Capabilities: []string{string(sdk.CapLatencies)},
		})
		state.Rollouts.Put(tx, "shop/1", core.Rollout{
			Format: 1, Service: "shop", Number: 1, From: 1, To: 2, Phase: core.RolloutCanary,
			Canary: &core.Canary{Since: w.since},
			Steps:  []core.Step{{Phase: core.RolloutCanary, Weight: 5, Pause: core.Duration(pause), Analysis: &spec}},
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := w.state.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	return w
}

func (w *world) update(change func(*state.Tx)) {
	w.Helper()
	_, err := w.state.Update(w.Context(), core.Meta{Principal: "test", Verb: "test.put"}, func(tx *state.Tx) error {
		change(tx)
		return nil
	})
	if err != nil {
		w.Fatal(err)
	}
}

// bake makes the step a bake.
func (w *world) bake(length time.Duration) {
	w.Helper()
	w.update(func(tx *state.Tx) {
		r, _ := state.Rollouts.Get(tx, "shop/1")
		r.Phase, r.SwitchedAt, r.ConfirmedAt = core.RolloutBaking, w.since, w.since
		r.Steps = []core.Step{{Phase: core.RolloutBaking, Pause: core.Duration(length), Analysis: r.Steps[0].Analysis}}
		state.Rollouts.Put(tx, "shop/1", r)
	})
}

// verdict is the one that a new leader stores at the end of the step.
func (w *world) verdict() core.Verdict {
	w.Helper()
	c := analyses.New(w.config())
	c.Tick(w.Context(), w.since.Add(pause))
	v, _ := state.Verdicts.Get(w.state.View(), "shop/1")
	return v
}

var usual = core.AnalysisSpec{Errors: 0.005, Latency: 0.2, CPU: 0.3, Requests: 100, WithoutData: core.WithoutDataWaits}

// Whatever happens to the measurements, no step passes without them.
func TestMeasurements(t *testing.T) {
	nan := math.NaN()
	for name, c := range map[string]struct {
		prepare func(w *world)
		outcome core.Outcome
		text    string
	}{
		"good": {func(*world) {}, core.OutcomePass, "the error rate of revision 2 is 0 %"},
		"errors": {func(w *world) {
			w.answer = func(revision int, _ time.Time) (float64, float64) { return 10, []float64{0, 0, 0.5}[revision] }
		}, core.OutcomeFail, "the error rate of revision 2 is 5 %, of revision 1 0 %"},
		"no requests": {
			func(w *world) { w.answer = func(int, time.Time) (float64, float64) { return 0, 0 } },
			core.OutcomeInconclusive, "no measurements of requests to revision 2",
		},
		"gone": {
			func(w *world) { w.answer = func(int, time.Time) (float64, float64) { return nan, nan } },
			core.OutcomeInconclusive, "no measurements of requests to revision 2",
		},
		"too few": {func(w *world) {
			w.answer = func(revision int, _ time.Time) (float64, float64) { return []float64{0, 10, 0.2}[revision], 0 }
		}, core.OutcomeInconclusive, "revision 2 has answered fewer than 100 requests"},
		"ended in the middle of the step": {func(w *world) {
			w.answer = func(_ int, at time.Time) (float64, float64) {
				if at.After(w.since.Add(pause / 2)) {
					return 0, 0
				}
				return 10, 0
			}
		}, core.OutcomeInconclusive, "over 30s old"},
		"late": {func(w *world) {
			w.answer = func(_ int, at time.Time) (float64, float64) {
				if at.After(w.since.Add(pause - time.Minute)) {
					return nan, nan
				}
				return 10, 0
			}
		}, core.OutcomeInconclusive, "over 30s old"},
		"the old revision has no route": {func(w *world) {
			w.update(func(tx *state.Tx) {
				state.Revisions.Put(tx, core.RevisionID("shop", 1), core.Revision{Format: 1, Service: "shop", Number: 1})
			})
		}, core.OutcomeInconclusive, "revisions 1 and 2 do not both get HTTP requests"},
		"a node is missing": {
			func(w *world) { w.missing = map[string]string{"n2": "it did not answer within 2s"} },
			core.OutcomeInconclusive, "the measurements of n2 are missing",
		},
		"not readable": {
			func(w *world) { w.err = errors.New("no room") }, core.OutcomeInconclusive, "cannot read measurements: no room",
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, usual)
			c.prepare(w)
			if v := w.verdict(); v.Outcome != c.outcome || !strings.Contains(v.Text, c.text) {
				t.Errorf("%s: %s, want %s: %s", v.Outcome, v.Text, c.outcome, c.text)
			}
		})
	}
}

func TestQueries(t *testing.T) {
	limit, part := 3.0, &measure.PartialError{Reason: "n2 did not answer"}
	above, below := core.AnalysisQuery{Above: &limit}, core.AnalysisQuery{Below: &limit}
	for name, c := range map[string]struct {
		query   core.AnalysisQuery
		value   float64
		err     error
		outcome core.Outcome
	}{
		"below":                         {above, 1, nil, core.OutcomePass},
		"above":                         {above, 7, nil, core.OutcomeFail},
		"no data":                       {above, 0, errors.New("there is no data"), core.OutcomeError},
		"a part is below":               {above, 1, part, core.OutcomeInconclusive},
		"a part is above":               {above, 7, part, core.OutcomeFail},
		"too small":                     {below, 1, nil, core.OutcomeFail},
		"a part is too small":           {below, 1, part, core.OutcomeInconclusive},
		"errors divided by 0 successes": {above, math.Inf(1), nil, core.OutcomeFail},
		"successes divided by 0 errors": {below, math.Inf(1), nil, core.OutcomePass},
	} {
		t.Run(name, func(t *testing.T) {
			spec := usual
			c.query.Name, c.query.Query = "orders", "failed{revision='$revision'}"
			spec.Queries = []core.AnalysisQuery{c.query}
			w := newWorld(t, spec)
			w.number = func(query string) (float64, error) {
				if query != "failed{revision='2'}" {
					t.Errorf("the query is %s", query)
				}
				return c.value, c.err
			}
			if v := w.verdict(); v.Outcome != c.outcome {
				t.Errorf("%s: %s, want %s", v.Outcome, v.Text, c.outcome)
			}
		})
	}
}

// A query that claims that all is well does not outweigh what the data planes have counted.
func TestLyingQuery(t *testing.T) {
	limit, spec := 3.0, usual
	spec.Queries = []core.AnalysisQuery{{Name: "orders", Query: "vector(0)", Above: &limit}}
	w := newWorld(t, spec)
	w.number = func(string) (float64, error) { return 0, nil }
	w.answer = func(revision int, _ time.Time) (float64, float64) { return 10, []float64{0, 0, 0.5}[revision] }
	if v := w.verdict(); v.Outcome != core.OutcomeFail {
		t.Errorf("%s: %s", v.Outcome, v.Text)
	}
}

// In the bake, the old revision is measured before the switch.
func TestBake(t *testing.T) {
	for name, c := range map[string]struct {
		errors  float64
		outcome core.Outcome
	}{"good": {0, core.OutcomePass}, "errors": {1, core.OutcomeFail}} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, usual)
			w.bake(pause)
			w.answer = func(revision int, at time.Time) (float64, float64) {
				if (revision == 2) != at.After(w.since) {
					return math.NaN(), math.NaN()
				}
				return 10, c.errors * float64(revision-1)
			}
			if v := w.verdict(); v.Outcome != c.outcome {
				t.Errorf("%s: %s, want %s", v.Outcome, v.Text, c.outcome)
			}
		})
	}
}

// Nodes forget the time before the switch after an hour. A longer bake is still compared with it.
func TestLongBake(t *testing.T) {
	const length = 3 * time.Hour
	for name, c := range map[string]struct {
		errors  float64 // in the last quarter of an hour
		outcome core.Outcome
	}{"good": {0, core.OutcomePass}, "errors": {1, core.OutcomeFail}} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, usual)
			w.bake(length)
			now := w.since
			w.answer = func(revision int, at time.Time) (float64, float64) {
				switch {
				case (revision == 2) != at.After(w.since), now.Sub(at) > measure.Keep:
					return math.NaN(), math.NaN()
				case at.Sub(w.since) > length-15*time.Minute:
					return 10, c.errors
				}
				return 10, 0
			}
			controller := analyses.New(w.config())
			for now.Sub(w.since) < length {
				now = now.Add(10 * time.Minute)
				controller.Tick(t.Context(), now)
			}
			if v, _ := state.Verdicts.Get(w.state.View(), "shop/1"); v.Outcome != c.outcome {
				t.Errorf("%s: %s, want %s", v.Outcome, v.Text, c.outcome)
			}
		})
	}
}
