package scale

import (
	"math"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

// A day with a load that rises and falls, on a service that has had as many instances all the time.
func TestSimulateADay(t *testing.T) {
	t.Parallel()
	spec := hpaSpec(target(core.MeasureRequests, 100))
	spec.Min, spec.Max = 2, 40
	begin := at(t, "UTC", "2026-06-01 00:00:00")
	var recorded []Recorded
	ideal := 0.0
	for minute := range 24 * 60 {
		load := 1100 - 900*math.Cos(2*math.Pi*float64(minute)/(24*60))
		ideal += math.Ceil(load/100) / 60
		recorded = append(recorded, Recorded{
			At: begin.Add(time.Duration(minute) * time.Minute), Count: 15, Loads: []float64{load},
		})
	}
	got := Simulate(&spec, 20*time.Second, recorded)
	if len(got.Steps) != len(recorded) || math.Abs(got.WasHours-15*24) > 1e-6 {
		t.Fatalf("%d steps and %.1f instance hours that were", len(got.Steps), got.WasHours)
	}
	if got.Hours > ideal*1.15 || got.Hours < ideal*.9 {
		t.Errorf("%.1f instance hours, the ideal are %.1f", got.Hours, ideal)
	}
	if got.Short > core.Duration(8*time.Minute) || got.WasShort < core.Duration(6*time.Hour) {
		t.Errorf("short for %s, and was for %s", got.Short, got.WasShort)
	}
	noon := got.Steps[12*60]
	if noon.Count < 19 || noon.Count > 21 || noon.Was != 15 || math.Abs(noon.Load-20) > .01 ||
		math.Abs(noon.WasShort-5) > .01 {
		t.Errorf("at noon: %+v", noon)
	}
	if got.Changes < 10 || got.Changes > 60 {
		t.Errorf("%d changes", got.Changes)
	}
}

func TestSimulateWhatWasNotMeasured(t *testing.T) {
	t.Parallel()
	spec := hpaSpec(target(core.MeasureRequests, 100))
	begin := at(t, "UTC", "2026-06-01 00:00:00")
	recorded := []Recorded{{At: begin, Count: 3, Loads: []float64{900}}}
	add := func(after time.Duration, loads ...float64) {
		recorded = append(recorded, Recorded{At: recorded[len(recorded)-1].At.Add(after), Count: 3, Loads: loads})
	}
	add(time.Minute, 900)
	add(time.Minute, math.NaN())
	add(time.Minute) // no load at all
	for range 5 {
		add(time.Minute, 900)
	}
	add(3*time.Hour, 900) // no measurements in between
	got := Simulate(&spec, 0, recorded)
	for i, step := range got.Steps {
		if step.Count != 9 {
			t.Errorf("%d instances in step %d", step.Count, i)
		}
	}
	if got.Changes != 2 {
		t.Errorf("%d changes, should be 3 → 7 → 9", got.Changes)
	}
	if empty := Simulate(&spec, 0, nil); len(empty.Steps) != 0 {
		t.Error("there are steps of nothing")
	}
}
