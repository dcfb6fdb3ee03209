package scale

import (
	"encoding/json"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

// input has samples with the given total loads of requests, one each tick; the last one is the current one. NaN means
// no measurement.
func input(spec core.ScaleSpec, now time.Time, count int, loads ...float64) *Input {
	in := &Input{Scaling: core.Scaling{Service: "web", Spec: spec}, At: now, Count: count}
	for i, load := range loads {
		r := Reading{Load: load, Instances: count}
		if math.IsNaN(load) {
			r = Reading{Failure: "nothing was measured"}
		}
		in.Samples = append(in.Samples, Sample{At: now.Add(-Tick * time.Duration(len(loads)-1-i)), Readings: []Reading{r}})
	}
	return in
}

// steadily is a load for long enough to fill every window.
func steadily(load float64) []float64 {
	loads := make([]float64, 41)
	for i := range loads {
		loads[i] = load
	}
	return loads
}

func after(load float64, loads ...float64) []float64 {
	return append(steadily(load)[len(loads):], loads...)
}

func TestDecisionsExplainThemselves(t *testing.T) {
	t.Parallel()
	now := at(t, "UTC", "2026-06-01 14:00:00")
	requests := hpaSpec(target(core.MeasureRequests, 120))
	change := func(edit func(*core.ScaleSpec)) core.ScaleSpec {
		spec := requests
		edit(&spec)
		return spec
	}
	stabilization := change(func(s *core.ScaleSpec) {
		s.Tolerance, s.Out.Window = 0.01, core.Duration(3*time.Minute+20*time.Second)
	})
	nan := math.NaN()
	for _, c := range []struct {
		in    *Input
		to    int
		limit core.ScaleBound // the last one
		text  string
	}{
		{
			input(stabilization, now, 6, after(600, 731)...), 6, core.BoundWindow,
			"6 instances: 731 requests/s ÷ 120 = 6.1, which needs 7, held at 6 until 14:03:05 by the scale-out window; would " +
				"scale out above 121/s, in below 100/s each",
		},
		{
			input(requests, now, 6, steadily(731)...), 6, core.BoundTolerance,
			"6 instances: 731 requests/s ÷ 120 = 6.1, which needs 7, but stays at 6 within 10% of the target; " +
				"would scale out above 132/s, in " +
				"below 100/s each",
		},
		{
			input(requests, now, 6, after(600, 1300)...), 11, "",
			"6 instances: 1300 requests/s ÷ 120 = 10.8, which needs 11; would scale in below 100/s each",
		},
		{
			input(requests, now, 2, after(600, 1300)...), 6, core.BoundPace,
			"2 instances: 1300 requests/s ÷ 120 = 10.8, which needs 11, held at 6 until 14:00:15 by the scale-out pace; would " +
				"scale in below 60/s each",
		},
		{
			input(requests, now, 6, steadily(100)...), 1, "",
			"6 instances: 100 requests/s ÷ 120 = 0.83, which needs 1; would scale out above 132/s each",
		},
		{
			input(requests, now, 6, after(500, 100)...), 5, core.BoundWindow,
			"6 instances: 100 requests/s ÷ 120 = 0.83, which needs 1, held at 5 until 14:04:45 by the scale-in window; would " +
				"scale out above 132/s each",
		},
		{input(requests, now, 6, after(100, nan)...), 6, "", "6 instances: the load is not known"},
		{
			input(change(func(s *core.ScaleSpec) { s.Max = 8 }), now, 6, steadily(1300)...), 8, core.BoundMax,
			"6 instances: 1300 requests/s ÷ 120 = 10.8, which needs 11, but max is 8; would scale in below 100/s each",
		},
		{
			input(change(func(s *core.ScaleSpec) { s.Min = 4 }), now, 6, steadily(100)...), 4, core.BoundMin,
			"6 instances: 100 requests/s ÷ 120 = 0.83, which needs 1, but min is 4; would scale out above 132/s each",
		},
		{
			input(hpaSpec(target(core.MeasureCPU, .7)), now, 6, steadily(5.4)...), 8, "",
			"6 instances: 540% cpu ÷ 70% = 7.7, which needs 8; would scale in below 58.3% each",
		},
		{
			input(hpaSpec(target(core.MeasureLatency, .25)), now, 4, steadily(4*.5)...), 8, "",
			"4 instances: 500ms for 99 of 100 requests, 4 × 500ms ÷ 250ms = 8, which needs 8; would scale in below 187.5ms each",
		},
		{
			input(hpaSpec(core.ScaleTarget{
				Name: "queue", Measured: core.Measured{Measure: core.MeasureQuery, Query: "sum(q)"}, Value: 50,
			}), now, 4, steadily(340)...), 7, "",
			"4 instances: queue 340 ÷ 50 = 6.8, which needs 7; would scale in below 37.5 each",
		},
	} {
		d := Decide(c.in)
		last := core.ScaleBound("")
		if n := len(d.Limits); n > 0 {
			last = d.Limits[n-1].By
		}
		if d.To != c.to || last != c.limit || d.Text != c.text {
			t.Errorf("to %d by %q, should be %d by %q\n is %s\nnot %s", d.To, last, c.to, c.limit, d.Text, c.text)
		}
	}
}

func TestWhatHoldsADecision(t *testing.T) {
	t.Parallel()
	now := at(t, "UTC", "2026-06-01 14:00:00")
	spec := hpaSpec(target(core.MeasureRequests, 100))
	for _, c := range []struct {
		what string
		in   *Input
		edit func(*Input)
		to   int
		by   core.ScaleBound
		text string
	}{
		{
			"nothing goes in a rollout", input(spec, now, 6, steadily(100)...),
			func(in *Input) { in.Rollout = "web/7" }, 6, core.BoundRollout, "held at 6 while rollout web/7 is under way",
		},
		{"but more come", input(spec, now, 6, steadily(900)...), func(in *Input) { in.Rollout = "web/7" }, 9, "", ""},
		{
			"room", input(spec, now, 6, steadily(900)...),
			func(in *Input) { in.Room = &core.ScaleRoom{Instances: 1, Lacks: "cpu on n2, n3"} }, 7, core.BoundRoom,
			"needs 9, but has room for 7 (cpu on n2, n3)",
		},
		{
			"no room", input(spec, now, 6, steadily(900)...), func(in *Input) { in.Room = &core.ScaleRoom{} }, 6,
			core.BoundRoom, "room for 6",
		},
		{"a pause", input(spec, now, 6, steadily(900)...), func(in *Input) {
			in.Scaling.Override = &core.ScaleOverride{Until: now.Add(time.Hour), By: "ann", Reason: "load test"}
		}, 6, core.BoundOverride, "held at 6 until 15:00:00 (ann: load test)"},
		{"another count for a while", input(spec, now, 6, steadily(900)...), func(in *Input) {
			in.Scaling.Override = &core.ScaleOverride{Count: ptr(12), Until: now.Add(30 * time.Hour), By: "ann"}
		}, 12, core.BoundOverride, "held at 12 until 2026-06-02 20:00 (ann)"},
		{"a pause that is over", input(spec, now, 6, steadily(900)...), func(in *Input) {
			in.Scaling.Override = &core.ScaleOverride{Until: now, By: "ann"}
		}, 9, "", ""},
		{"min holds in a pause", input(spec, now, 6, steadily(600)...), func(in *Input) {
			in.Scaling.Override, in.Scaling.Spec.Min = &core.ScaleOverride{Until: now.Add(time.Hour), By: "ann"}, 8
		}, 8, core.BoundMin, "min is 8"},
		{
			"max holds in a rollout", input(spec, now, 6, steadily(600)...),
			func(in *Input) { in.Rollout, in.Scaling.Spec.Max = "web/7", 4 }, 4, core.BoundMax, "max is 4",
		},
		{
			"a service without load needs no instance", input(spec, now, 6, steadily(0)...),
			func(in *Input) { in.Scaling.Spec.Min = 0 }, 0, "", "",
		},
		{"from none the first one comes at once", input(spec, now, 0, after(0, 3)...), func(in *Input) {
			in.Scaling.Spec.Min, in.Scaling.Spec.Out.Window = 0, core.Duration(5*time.Minute)
			in.Scaling.Spec.Out.Most = []core.Bound{"100%"}
		}, 1, "", ""},
		{
			"without targets the count goes to min", input(hpaSpec(), now, 6, steadily(900)...),
			func(in *Input) {
				for i := range in.Samples {
					in.Samples[i].Readings = nil
				}
			}, 1, core.BoundMin, "",
		},
	} {
		c.edit(c.in)
		d := Decide(c.in)
		last := core.ScaleBound("")
		if n := len(d.Limits); n > 0 {
			last = d.Limits[n-1].By
		}
		if d.To != c.to || last != c.by || !strings.Contains(d.Text, c.text) {
			t.Errorf("%s: to %d by %q, should be %d by %q: %s", c.what, d.To, last, c.to, c.by, d.Text)
		}
	}
}

func TestStepsBesideTargets(t *testing.T) {
	t.Parallel()
	now := at(t, "UTC", "2026-06-01 14:00:00")
	spec := hpaSpec()
	spec.In.Window = 0
	latency := core.Measured{Measure: core.MeasureLatency}
	spec.Steps = []core.ScaleStep{
		{Name: "calm", Measured: latency, Below: ptr(.1), Change: "1"},
		{Name: "slow", Measured: latency, Above: ptr(.5), Change: "50%"},
	}
	with := spec
	with.Targets = []core.ScaleTarget{target(core.MeasureRequests, 100)}
	for _, c := range []struct {
		what     string
		spec     core.ScaleSpec
		latency  float64
		starting int
		requests float64
		to       int
	}{
		{"between the thresholds", spec, .3, 0, 0, 4},
		{"above", spec, .6, 0, 0, 6},
		{"above, while those of the last time are starting", spec, .6, 2, 0, 4},
		{"below", spec, .05, 0, 0, 3},
		{"below, but the target results in the same count", with, .05, 0, 400, 4},
		{"below, and so is the target", with, .05, 0, 100, 3},
		{"between, and the target alone decides", with, .3, 0, 100, 1},
		{"above, and the target results in a lower count", with, .6, 0, 100, 6},
		{"above, and the target results in a higher count", with, .6, 0, 780, 8},
	} {
		in := input(c.spec, now, 4)
		seen := Reading{Load: c.latency * float64(4-c.starting), Instances: 4 - c.starting, Starting: c.starting}
		readings := []Reading{seen, seen}
		if len(c.spec.Targets) > 0 {
			readings = append([]Reading{{Load: c.requests, Instances: 4}}, readings...)
		}
		in.Samples = []Sample{{At: now, Readings: readings}}
		if d := Decide(in); d.To != c.to {
			t.Errorf("%s: to %d, should be %d: %s", c.what, d.To, c.to, d.Text)
		}
	}
}

// A gap of more than a minute may have been a peak, so no instance is removed until the gap has left the window.
func TestGapsInTheWindow(t *testing.T) {
	t.Parallel()
	now, nan := at(t, "UTC", "2026-06-01 14:00:00"), math.NaN()
	spec := hpaSpec(target(core.MeasureRequests, 100))
	for _, c := range []struct {
		what  string
		loads []float64
		to    int
		until time.Time
	}{
		{"a minute is passed over", after(100, nan, nan, nan, 100, 100), 1, time.Time{}},
		{"two minutes hold", after(100, nan, nan, nan, nan, nan, nan, nan, nan, 100, 100), 6, now.Add(5*time.Minute - Tick)},
		{"two minutes that ended now", after(100, nan, nan, nan, nan, nan, nan, nan, nan, 100), 6, now.Add(5 * time.Minute)},
		{"a service that is new", []float64{100, 100, 100, 100, 100, 100, 100, 100}, 6, now.Add(5*time.Minute - 7*Tick)},
		{
			"invalid numbers count as unknown", after(100, -1, -1, -1, -1, -1, math.Inf(1), -1, -1, 100, 100), 6,
			now.Add(5*time.Minute - Tick),
		},
	} {
		d := Decide(input(spec, now, 6, c.loads...))
		until := time.Time{}
		if n := len(d.Limits); n > 0 {
			until = d.Limits[n-1].Until
		}
		if d.To != c.to || !until.Equal(c.until) {
			t.Errorf("%s: to %d until %s, should be %d until %s", c.what, d.To, until, c.to, c.until)
		}
	}
}

// again checks that the stored data of a decision is sufficient to compute it again.
func again(t *testing.T, d core.ScaleDecision) {
	t.Helper()
	stored, err := json.Marshal(d)
	if err != nil {
		t.Fatal(err)
	}
	var read core.ScaleDecision
	if err := json.Unmarshal(stored, &read); err != nil {
		t.Fatal(err)
	}
	second := decideAgain(read)
	second.Victims = d.Victims
	repeated, err := json.Marshal(second)
	if err != nil {
		t.Fatal(err)
	}
	if string(repeated) != string(stored) {
		t.Errorf("computed again it is another decision:\n%s\n%s", stored, repeated)
	}
	if !reflect.DeepEqual(read, second) {
		t.Errorf("computed again it differs:\n%+v\n%+v", read, second)
	}
}

// The last instance stays while there are requests, and for a window after the request for which it was started.
func TestTheLastInstance(t *testing.T) {
	t.Parallel()
	now := at(t, "UTC", "2026-06-01 14:00:00")
	spec := hpaSpec(target(core.MeasureRequests, 120))
	spec.Min = 0
	still := func(r Reading) *Input {
		in := input(spec, now, 1, steadily(0)...)
		for i := range in.Samples {
			in.Samples[i].Readings[0] = r
		}
		return in
	}
	idle := Reading{Instances: 1, Idle: true}
	woken := still(idle)
	woken.Woken = now.Add(-time.Minute)
	for name, c := range map[string]struct {
		in *Input
		to int
	}{
		"no requests":                 {still(idle), 0},
		"a WebSocket is silent":       {still(Reading{Instances: 1, Busy: true}), 1},
		"it was made a minute ago":    {woken, 1},
		"no waiting requests":         {input(spec, now, 0, steadily(0)...), 0},
		"a request waits for the one": {&Input{Scaling: core.Scaling{Spec: spec}, At: now, Waiting: true}, 1},
	} {
		if d := Decide(c.in); d.To != c.to {
			t.Errorf("%s: %d instances, want %d: %s", name, d.To, c.to, d.Text)
		} else {
			again(t, d)
		}
	}
}

// decideAgain computes a decision again from the data that it stores.
func decideAgain(d core.ScaleDecision) core.ScaleDecision {
	d.Readings = slices.Clone(d.Readings)
	d.Limits, d.To, d.Wanted, d.Text = nil, 0, 0, ""
	if d.Basis == nil {
		d.Basis = &core.ScaleBasis{}
	}
	applyLimits(&d)
	return d
}
