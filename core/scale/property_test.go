package scale

import (
	"math"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

// seeds is how many random situations each property is tried on.
const seeds = 4000

// chance makes situations.
type chance struct{ *rand.Rand }

func newChance(seed uint64) chance { return chance{rand.New(rand.NewPCG(seed, 11))} }

func (c chance) one(of ...float64) float64 { return of[c.IntN(len(of))] }

func (c chance) pace() core.ScalePace {
	p := core.ScalePace{
		Window: core.Duration(c.one(0, 15, 60, 300) * float64(time.Second)),
		Every:  core.Duration(c.one(0, 15, 60) * float64(time.Second)),
	}
	bounds := []core.Bound{"1", "4", "10%", "100%"}
	for range c.IntN(3) {
		p.Most = append(p.Most, bounds[c.IntN(len(bounds))])
	}
	return p
}

func (c chance) spec() core.ScaleSpec {
	s := core.ScaleSpec{Min: c.IntN(4), Mode: core.ScaleActs, Tolerance: c.one(0, .1, .3), Out: c.pace(), In: c.pace()}
	s.Max = s.Min + c.IntN(30)
	measures := []core.ScaleMeasure{core.MeasureCPU, core.MeasureRequests, core.MeasureLatency, core.MeasureQuery}
	for range c.IntN(3) {
		s.Targets = append(s.Targets, target(measures[c.IntN(len(measures))], c.one(.3, .7, 1, 50)))
	}
	for range c.IntN(2) {
		s.Steps = append(s.Steps, core.ScaleStep{
			Name: "step", Measured: core.Measured{Measure: core.MeasureLatency}, Above: ptr(c.one(1, 10)), Change: "2",
		})
	}
	if c.IntN(3) == 0 {
		s.Schedules = []core.ScaleSchedule{
			{Name: "office", From: "Mon-Fri 07:45", To: "18:00", Zone: "Europe/Berlin", Min: ptr(c.IntN(10))},
		}
	}
	return s
}

func (c chance) reading(count int) Reading {
	r := Reading{Load: c.Float64() * c.one(0, 1, 30, 2000), Instances: count}
	switch c.IntN(12) {
	case 0:
		r.Failure = "the source does not answer"
	case 1:
		r.Load = c.one(math.NaN(), math.Inf(1), math.Inf(-1), -1, 1e300)
	case 2:
		r.Partial = "n3 did not answer"
	case 3:
		r.Missing = 1 + c.IntN(3)
	case 4:
		r.Starting = min(count, 1+c.IntN(3))
		r.Instances -= r.Starting
		r.StartingLoad = c.Float64() * 3
	case 5:
		r.Load, r.Idle = 0, true
	}
	return r
}

func (c chance) input() *Input {
	spec, now := c.spec(), time.Date(2026, 3, 1+c.IntN(60), c.IntN(24), c.IntN(60), 15*c.IntN(4), 0, time.UTC)
	in := &Input{Scaling: core.Scaling{Service: "web", Spec: spec}, At: now, Count: c.IntN(35)}
	first := c.IntN(25)
	for i := first; i >= 0; i-- {
		s := Sample{At: now.Add(-Tick * time.Duration(i))}
		for range len(spec.Targets) + len(spec.Steps) {
			s.Readings = append(s.Readings, c.reading(in.Count))
		}
		in.Samples = append(in.Samples, s)
	}
	for i := c.IntN(4); i > 0; i-- {
		in.Changes = append(in.Changes, core.ScaleChange{At: now.Add(-Tick * time.Duration(i)), By: c.IntN(9) - 4})
	}
	switch c.IntN(8) {
	case 0:
		in.Rollout = "web/3"
	case 1:
		in.Room = &core.ScaleRoom{Instances: c.IntN(5), Lacks: "cpu on n2"}
	case 2:
		in.Scaling.Override = &core.ScaleOverride{Until: now.Add(time.Duration(c.IntN(20)-5) * time.Minute), By: "ann"}
		if c.IntN(2) == 0 {
			in.Scaling.Override.Count = ptr(c.IntN(40))
		}
	}
	return in
}

func TestMinAndMaxHoldAlways(t *testing.T) {
	t.Parallel()
	for seed := range uint64(seeds) {
		in := newChance(seed).input()
		d := Decide(in)
		if b := BoundsAt(&in.Scaling.Spec, in.At); d.To < b.Min || d.To > b.Max {
			t.Fatalf("seed %d: to %d, and %d to %d are allowed: %s", seed, d.To, b.Min, b.Max, d.Text)
		}
	}
}

func TestSameInputSameDecision(t *testing.T) {
	t.Parallel()
	for seed := range uint64(seeds) {
		in := newChance(seed).input()
		d := Decide(in)
		if second := Decide(newChance(seed).input()); !reflect.DeepEqual(d, second) {
			t.Fatalf("seed %d: %+v, and then %+v", seed, d, second)
		}
		again(t, d)
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

// Whatever is not known of any target or step now, no instance goes for it: only max and people have some go.
func TestNoDataNeverScalesIn(t *testing.T) {
	t.Parallel()
	tried := 0
	for seed := range uint64(seeds) {
		c := newChance(seed)
		in := c.input()
		readings := in.Samples[len(in.Samples)-1].Readings
		if in.Scaling.Override != nil || len(readings) == 0 {
			continue
		}
		tried++
		r := &readings[c.IntN(len(readings))]
		switch c.IntN(4) {
		case 0:
			*r = Reading{Failure: "the source does not answer"}
		case 1:
			r.Load = c.one(math.NaN(), math.Inf(1), math.Inf(-1), -3)
		case 2:
			r.Missing = 1
		case 3:
			in.Samples = in.Samples[:len(in.Samples)-1] // stale: nothing of now
		}
		if d, b := Decide(in), BoundsAt(&in.Scaling.Spec, in.At); d.To < min(in.Count, b.Max) {
			t.Fatalf("seed %d: %s", seed, d.Text)
		}
	}
	if tried < seeds/4 {
		t.Errorf("only %d situations", tried)
	}
}

// More load, at any time and of any target, never wants fewer instances.
func TestMoreLoadNeverWantsFewer(t *testing.T) {
	t.Parallel()
	for seed := range uint64(seeds) {
		c := newChance(seed)
		in := c.input()
		before := Decide(in)
		for range 5 {
			sample := &in.Samples[c.IntN(len(in.Samples))]
			for i := range sample.Readings {
				if r := &sample.Readings[i]; r.Instances > 0 && isLoad(r.Load) {
					r.Load += c.Float64() * c.one(.1, 1, 100)
					r.Idle = false
				}
			}
			now := Decide(in)
			if now.To < before.To {
				t.Fatalf("seed %d: more load, and fewer instances:\n%s\n%s", seed, before.Text, now.Text)
			}
			before = now
		}
	}
}

// A load that is the same but for noise changes the count until it fits, and then no more.
func TestNoFlappingUnderNoise(t *testing.T) {
	t.Parallel()
	for seed := range uint64(40) {
		c := newChance(seed)
		load, noise := 200+c.Float64()*5000, c.one(0, .02, .05, .1)
		spec := hpaSpec(target(core.MeasureRequests, 100))
		now, count, changes := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC), 1+c.IntN(60), 0
		in := &Input{Scaling: core.Scaling{Service: "web", Spec: spec}}
		for tick := range 4 * 60 * 4 { // four hours
			in.At, in.Count = now, count
			in.Samples = append(in.Samples, Sample{
				At: now, Readings: []Reading{{Load: load * (1 + noise*(2*c.Float64()-1)), Instances: count}},
			})
			d := Decide(in)
			if d.To != count && tick > 60*4 {
				changes++
			}
			if d.To != count {
				in.Changes = append(in.Changes, core.ScaleChange{At: now, By: d.To - count})
			}
			count, now = d.To, now.Add(Tick)
			if len(in.Samples) > 24 {
				in.Samples = in.Samples[1:]
			}
		}
		if changes > 1 {
			t.Errorf("seed %d: %.0f requests/s ± %.0f%%: %d changes in three hours", seed, load, noise*100, changes)
		}
		if ideal := load / 100; float64(count) < ideal*.89 || float64(count) > ideal*1.25+1 {
			t.Errorf("seed %d: %d instances for %.0f requests/s", seed, count, load)
		}
	}
}
