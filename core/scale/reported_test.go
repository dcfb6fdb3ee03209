package scale

import (
	"math"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
)

// The situations are those that users of other autoscalers have reported.

// One of two sources is gone while the other one results in fewer instances; or the only source is gone, with min 0.
func TestReportedSourceThatIsGone(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	both := hpaSpec(target(core.MeasureCPU, .7), core.ScaleTarget{
		Name: "queue", Measured: core.Measured{Measure: core.MeasureQuery, Query: "q"}, Value: 10,
	})
	alone := hpaSpec(both.Targets[1])
	alone.Min = 0
	gone := Reading{Failure: "connection refused"}
	for _, c := range []struct {
		what     string
		spec     core.ScaleSpec
		readings []Reading
		to       int
	}{
		{"the other one results in fewer", both, []Reading{{Load: .3, Instances: 5}, gone}, 5},
		{"the other one results in more", both, []Reading{{Load: 5, Instances: 5}, gone}, 8},
		{"it is the only one", alone, []Reading{gone}, 5},
	} {
		in := &Input{Scaling: core.Scaling{Spec: c.spec}, Count: 5}
		for tick := range 4 * 60 { // an hour
			in.At = now.Add(Tick * time.Duration(tick))
			in.Samples = append(in.Samples, Sample{At: in.At, Readings: c.readings})
			if d := Decide(in); d.To != c.to {
				t.Fatalf("%s: %s", c.what, d.Text)
			}
		}
	}
}

// A schedule for working days with an end on every day is not active on the weekend. Its count is reached at once, and
// does not change with a load near it.
func TestReportedSchedules(t *testing.T) {
	t.Parallel()
	spec := hpaSpec(target(core.MeasureRequests, 100))
	spec.Min = 1
	spec.Schedules = []core.ScaleSchedule{
		{Name: "work", From: "Mon-Fri 06:30", To: "22:10", Zone: "Europe/Prague", Min: ptr(45)},
	}
	for _, c := range []struct {
		at string
		to int
	}{
		{"2026-06-05 06:29:45", 1},
		{"2026-06-05 06:30:00", 45},
		{"2026-06-05 22:09:45", 45},
		{"2026-06-05 22:10:00", 1},
		{"2026-06-06 12:00:00", 1},
		{"2026-06-07 21:00:00", 1},
		{"2026-06-08 06:30:00", 45},
	} {
		if d := Decide(input(spec, at(t, "Europe/Prague", c.at), 1, steadily(50)...)); d.To != c.to {
			t.Errorf("%s: %s", c.at, d.Text)
		}
	}
	for _, load := range []float64{100, 3900, 4400, 4700, 4949} {
		if d := Decide(input(spec, at(t, "Europe/Prague", "2026-06-05 12:00:00"), 45, steadily(load)...)); d.To != 45 {
			t.Errorf("%s", d.Text)
		}
	}
}

// A program that needs all of its CPU time to start does not cause further instances, which would cause others.
func TestReportedStartThatTakesAllCPU(t *testing.T) {
	t.Parallel()
	begin := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	spec := hpaSpec(target(core.MeasureCPU, .7))
	const healthyAfter = 45 * time.Second
	created := []time.Time{begin.Add(-time.Hour), begin.Add(-time.Hour)}
	in := &Input{Scaling: core.Scaling{Spec: spec}, Count: 2}
	most := 0
	for tick := range 4 * 30 {
		now := begin.Add(Tick * time.Duration(tick))
		demand := 1.2 // cores, of the customers
		if tick > 4 {
			demand = 2.6 // for 4 instances
		}
		p := Population{Spec: &spec}
		serving := 0
		for _, at := range created {
			if now.Sub(at) >= healthyAfter {
				serving++
			}
		}
		for _, at := range created {
			inst := Instance{Revision: 1, Created: at}
			cpu := 1.0 // while it starts, and for a while after that
			if age := now.Sub(at); age >= healthyAfter {
				inst.Healthy = at.Add(healthyAfter)
				if age >= 2*healthyAfter {
					cpu = min(1, demand/float64(serving))
				}
			}
			for i := range 3 {
				inst.Points = append(inst.Points, measure.Point{
					At: now.Add(-measure.Step * time.Duration(2-i)), CPU: cpu, Memory: math.NaN(), Requests: 10,
				})
			}
			p.Instances = append(p.Instances, inst)
		}
		p.WarmUp = WarmUp(&spec, p.Instances)
		in.At, in.Samples = now, append(in.Samples, p.At(now))
		d := Decide(in)
		for range d.To - d.From {
			created = append(created, now)
		}
		in.Count, most = d.To, max(most, d.To)
	}
	if in.Count != 4 || most > 5 {
		t.Errorf("%d instances in the end, %d at most; 4 are enough", in.Count, most)
	}
}

// A reached count causes no repeated decisions: a decision at a bound changes nothing.
func TestReportedLoopAtTheBound(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	spec := hpaSpec(target(core.MeasureRequests, 100))
	spec.Min, spec.Max = 2, 8
	for _, c := range []struct {
		count int
		load  float64
	}{{8, 5000}, {2, 0}, {2, 10}} {
		if d := Decide(input(spec, now, c.count, steadily(c.load)...)); d.To != c.count {
			t.Errorf("%s", d.Text)
		}
	}
}
