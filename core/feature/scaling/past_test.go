package scaling

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/observe/measurements/query"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

// warehouse is a metrics target that has a day of the shop: two instances with 90 requests/s each, and 270 in the peak
// hour. Both were replaced in the middle of the day.
type warehouse struct {
	*sdktest.NoopMetrics
	now   time.Time
	empty bool
}

// Metrics implements query.Drivers.
func (w *warehouse) Metrics(string, string) (sdk.Metrics, error) { return w, nil }

func (w *warehouse) peak(at time.Time) bool {
	ago := w.now.Sub(at)
	return ago > 6*time.Hour && ago <= 7*time.Hour
}

// Query implements sdk.Metrics.
func (w *warehouse) Query(_ context.Context, q sdk.Query) (sdk.Result, error) {
	name, ofShop := strings.CutSuffix(strings.TrimPrefix(q.Text, "avg_over_time("), `{service="shop"}[1m])`)
	if !ofShop && q.Text != "sum(jobs)" {
		return sdk.Result{}, sdk.InvalidConfig("query", "unexpected %q", q.Text)
	}
	if int(q.Window/q.Step) > pointsPerQuery {
		return sdk.Result{}, sdk.InvalidConfig("step", "too many samples")
	}
	value := func(at time.Time) (float64, bool) {
		switch {
		case name == "instar_instance_cpu_cores":
			return 0.35, true
		case name == "instar_instance_requests_per_second" && w.peak(at):
			return 270, true
		case name == "instar_instance_requests_per_second":
			return 90, true
		case !ofShop:
			return 500, true
		}
		return 0, false
	}
	r := sdk.Result{Status: sdk.ResultNoData}
	for i, inst := range []struct {
		revision   string
		begin, end time.Duration // ago
	}{
		{"1", 24 * time.Hour, 12 * time.Hour},
		{"1", 24 * time.Hour, 12 * time.Hour},
		{"2", 12 * time.Hour, 0},
		{"2", 12 * time.Hour, 0},
	} {
		s := sdk.Series{
			Labels: map[string]string{
				"service": "shop", "instance": fmt.Sprint("shop-", i), "revision": inst.revision, "node": "n1",
			},
		}
		if !ofShop && i > 0 {
			break // one number for all
		}
		for at := q.At.Add(-q.Window).Add(q.Step); !at.After(q.At); at = at.Add(q.Step) {
			ago := w.now.Sub(at)
			if v, ok := value(at); ok && !w.empty && (!ofShop || ago < inst.begin && ago >= inst.end) {
				s.Samples = append(s.Samples, sdk.Sample{At: at, Value: v})
			}
		}
		if len(s.Samples) > 0 {
			r.Status, r.Series = sdk.ResultOK, append(r.Series, s)
		}
	}
	return r, nil
}

// simulating is a controller in a cluster that has the shop, and metrics targets with these names.
func simulating(t *testing.T, w *warehouse, targets ...string) *Feature {
	t.Helper()
	st := state.New(coretest.NewStore())
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = st.Run(ctx) // until the test ends
	}()
	t.Cleanup(func() { cancel(); <-ended })
	if _, err := st.Update(t.Context(), core.Meta{Principal: "local:ann", Verb: "test.put"}, func(tx *state.Tx) error {
		node := core.Node{Format: 1, Name: "n1"}
		for _, name := range targets {
			node.Targets = append(node.Targets, core.Target{Kind: core.DriverMetrics, Driver: "noop", Name: name, Healthy: true})
		}
		state.Nodes.Put(tx, "n1", node)
		state.Services.Put(tx, "shop", core.Service{Format: 1, Name: "shop", Count: 2, Active: 2, Revision: 2})
		// Revision 1 was deleted since.
		state.Revisions.Put(tx, core.RevisionID("shop", 2), core.Revision{
			Format: 1, Service: "shop", Number: 2, Spec: core.Spec{Resources: core.Resources{CPU: 500}},
		})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	asker := query.New(query.Config{Node: "n1", State: st, Drivers: w, Logger: hclog.NewNullLogger()})
	return &Feature{
		State: st, Queries: asker, Now: func() time.Time { return w.now.Add(settle) }, Logger: hclog.NewNullLogger(),
	}
}

func following(m core.Measured, value float64) *core.ScaleSpec {
	pace := core.ScalePace{Most: []core.Bound{"100%"}, Every: core.Duration(15 * time.Second)}
	return &core.ScaleSpec{
		Min: 1, Max: 40, Mode: core.ScaleActs, Tolerance: 0.1, Out: pace, In: pace,
		Targets: []core.ScaleTarget{{Name: "load", Measured: m, Value: value}},
	}
}

// What nodes do not remember comes from metrics targets, as far back as they have it.
func TestSimulateAWeek(t *testing.T) {
	t.Parallel()
	w := &warehouse{now: time.Date(2026, 6, 8, 12, 0, 0, 0, time.UTC)}
	c := simulating(t, w, "local")
	for name, test := range map[string]struct {
		follows     core.Measured
		value       float64
		usual, peak float64 // instances that the load asks for
	}{
		"requests":              {core.Measured{Measure: core.MeasureRequests}, 90, 2, 6},
		"cpu":                   {core.Measured{Measure: core.MeasureCPU}, 0.35, 4, 4},
		"a query":               {core.Measured{Measure: core.MeasureQuery, Query: "sum(jobs)"}, 100, 5, 5},
		"a query, per instance": {core.Measured{Measure: core.MeasureQuery, Query: "sum(jobs)", Average: true}, 100, 10, 10},
	} {
		got, err := c.Simulate(t.Context(), "shop", following(test.follows, test.value), 7*24*time.Hour)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if len(got.Sources) != 1 || got.Sources[0] != "noop/local" {
			t.Errorf("%s: from %q", name, got.Sources)
		}
		if n := len(got.Steps); n < 200 || n > maxPoints {
			t.Fatalf("%s: %d steps", name, n)
		}
		if first := w.now.Sub(got.Steps[0].At); first >= 24*time.Hour || first < 23*time.Hour+50*time.Minute {
			t.Errorf("%s: begins %s ago", name, first)
		}
		for _, step := range got.Steps {
			want := test.usual
			if w.peak(step.At) {
				want = test.peak
			}
			if diff := step.Load - want; diff > 1e-9 || diff < -1e-9 || step.Was != 2 {
				t.Fatalf("%s: %+v, want a load for %v instances and 2 that there were", name, step, want)
			}
		}
	}
}

// Without measurements of that time the message says how to have them next time.
func TestSimulateWithoutStoredMeasurements(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 6, 8, 12, 0, 0, 0, time.UTC)
	spec := following(core.Measured{Measure: core.MeasureRequests}, 90)
	for want, c := range map[string]*Feature{
		"no node has a metrics target":                         simulating(t, &warehouse{now: now}),
		`no metrics driver has measurements of service "shop"`: simulating(t, &warehouse{now: now, empty: true}, "local"),
	} {
		_, err := c.Simulate(t.Context(), "shop", spec, 2*time.Hour)
		e, _ := core.AsError(err)
		if !core.IsNotFound(err) || !strings.Contains(err.Error(), want) ||
			!strings.Contains(e.Hint, "install instar-metrics-instar") {
			t.Errorf("got %v, want %q with a hint", err, want)
		}
	}
	for _, since := range []time.Duration{0, -time.Hour, maxPast + time.Second} {
		if _, err := simulating(t, &warehouse{now: now}, "local").Simulate(t.Context(), "shop", spec,
			since); core.CodeOf(err) != core.CodeInvalid {
			t.Errorf("since %s: %v", since, err)
		}
	}
}
