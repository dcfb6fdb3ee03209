package analyses_test

import (
	"context"
	"errors"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/leader/analyses"
	"github.com/instarhq/instar/core/measure"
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
		state.Services.Put(tx, "shop", core.Service{Format: 1, Name: "shop", Count: 1, Active: 1, Revision: 2, Revisions: 2, Rollouts: 1})
		for n := 1; n <= 2; n++ {
			state.Revisions.Put(tx, core.RevisionID("shop", n), core.Revision{Format: 1, Service: "shop", Number: n, Spec: core.Spec{
				Routes: []core.RouteSpec{{Name: "shop", Driver: "proxy", Protocol: core.ProtocolHTTP}},
			}})
		}
		state.Drivers.Put(tx, "n1/traffic/proxy", core.Driver{Format: 1, Node: "n1", Kind: core.DriverTraffic, Name: "proxy", Capabilities: []string{string(sdk.CapLatencies)}})
		state.Rollouts.Put(tx, "shop/1", core.Rollout{
			Format: 1, Service: "shop", Number: 1, From: 1, To: 2, Phase: core.RolloutCanary, Canary: &core.Canary{Since: w.since},
			Steps: []core.Step{{Phase: core.RolloutCanary, Weight: 5, Pause: core.Duration(pause), Analysis: &spec}},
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

// verdict is the one that a new leader stores at the end of the step.
func (w *world) verdict() core.Verdict {
	w.Helper()
	c := analyses.New(analyses.Config{State: w.state, Measures: w, Queries: w})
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
		"no requests": {func(w *world) { w.answer = func(int, time.Time) (float64, float64) { return 0, 0 } }, core.OutcomeInconclusive, "no measurements of requests to revision 2"},
		"gone":        {func(w *world) { w.answer = func(int, time.Time) (float64, float64) { return nan, nan } }, core.OutcomeInconclusive, "no measurements of requests to revision 2"},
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
		"a node is missing": {func(w *world) { w.missing = map[string]string{"n2": "it did not answer within 2s"} }, core.OutcomeInconclusive, "the measurements of n2 are missing"},
		"not readable":      {func(w *world) { w.err = errors.New("no room") }, core.OutcomeInconclusive, "cannot read measurements: no room"},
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
	limit := 3.0
	spec := usual
	spec.Queries = []core.AnalysisQuery{{Name: "orders", Query: "failed{revision='$revision'}", Above: &limit}}
	for name, c := range map[string]struct {
		value   float64
		err     error
		outcome core.Outcome
	}{
		"below": {1, nil, core.OutcomePass}, "above": {7, nil, core.OutcomeFail}, "no data": {0, errors.New("there is no data"), core.OutcomeError},
		"a part is below": {1, &measure.PartialError{Reason: "n2 did not answer"}, core.OutcomeInconclusive},
		"a part is above": {7, &measure.PartialError{Reason: "n2 did not answer"}, core.OutcomeFail},
	} {
		t.Run(name, func(t *testing.T) {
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

// In the bake, the old revision is measured before the switch.
func TestBake(t *testing.T) {
	for name, c := range map[string]struct {
		errors  float64
		outcome core.Outcome
	}{"good": {0, core.OutcomePass}, "errors": {1, core.OutcomeFail}} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, usual)
			_, err := w.state.Update(t.Context(), core.Meta{Principal: "test", Verb: "test.put"}, func(tx *state.Tx) error {
				r, _ := state.Rollouts.Get(tx, "shop/1")
				r.Phase, r.SwitchedAt, r.ConfirmedAt, r.Steps[0].Phase = core.RolloutBaking, w.since, w.since, core.RolloutBaking
				state.Rollouts.Put(tx, "shop/1", r)
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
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
