package scale

import (
	"math"

	"github.com/instarhq/instar/core"
)

// Reading is the load that a target or step measures at one time.
type Reading struct {
	Load      float64 // total load of the instances that are warmed up
	Instances int     // number of these instances
	Missing   int     // number of further instances, without data
	// Starting instances are not warmed up yet. StartingLoad is their total load.
	Starting     int
	StartingLoad float64
	Idle         bool   // no request arrived, and none was in flight
	Busy         bool   // the load is 0, but requests arrived or were in flight
	Partial      string // why the load may be greater than this
	Failure      string // why the load is unknown
	Note         string // explains the load of the measure fit
}

// known reports whether the load is known.
func (r *Reading) known() bool { return r.Failure == "" && isLoad(r.Load) && isLoad(r.StartingLoad) }

// complete reports whether all data exists. Without it the count must not decrease.
func (r *Reading) complete() bool { return r.known() && r.Partial == "" && r.Missing == 0 }

func isLoad(v float64) bool { return v >= 0 && !math.IsInf(v, 1) }

// maxCount limits the count for an absurd load.
const maxCount = 1_000_000

// ceilDiv returns how many instances a load needs, if each takes value. A quotient that exceeds a whole number only by
// a floating-point error is not rounded up.
func ceilDiv(load, value float64) int {
	n := load / value
	if whole := math.Round(n); math.Abs(n-whole) <= 1e-9*max(1, whole) {
		n = whole
	}
	return int(min(math.Ceil(n), maxCount))
}

// within reports whether a ratio is within the tolerance of 1.
func within(ratio, tolerance float64) bool { return math.Abs(ratio-1) <= tolerance+1e-9 }

// target returns the number of instances for a target, if the current count is count. For instances without data it
// assumes the load that changes the count least: none if the count would increase, the maximum if it would decrease.
func (r *Reading) target(t *core.ScaleTarget, tolerance float64, count int) int {
	if count == 0 || t.Measure == core.MeasureFit { // that is a whole number of machines, without a tolerance
		return ceilDiv(r.Load+r.StartingLoad, t.Value)
	}
	known := max(r.Instances, 1)
	ratio := r.Load / (t.Value * float64(known))
	if within(ratio, tolerance) {
		return count
	}
	if ratio > 1 {
		if all := known + r.Missing + r.Starting; within(r.Load/(t.Value*float64(all)), tolerance) {
			return count
		}
		return max(ceilDiv(r.Load, t.Value), count)
	}
	load := r.Load + float64(r.Missing)*mostOf(t)
	if r.Missing > 0 && within(load/(t.Value*float64(known+r.Missing)), tolerance) {
		return count
	}
	wants := ceilDiv(load+r.StartingLoad, t.Value)
	if r.Idle && wants == 1 {
		wants = 0 // an idle instance uses some CPU and memory, too
	}
	if r.Busy && wants == 0 {
		wants = 1 // such as a WebSocket that is silent
	}
	return min(wants, count)
}

// mostOf returns the maximum load of an instance without data: the target's value, or the instance's whole limit.
func mostOf(t *core.ScaleTarget) float64 {
	if t.Measure == core.MeasureCPU || t.Measure == core.MeasureMemory {
		return max(t.Value, 1)
	}
	return t.Value
}

// step returns the number of instances for a step, and whether the step applies, which means that its threshold is
// exceeded. Instances that are still starting are the result of an earlier decision, and are not counted again.
func (r *Reading) step(s *core.ScaleStep, count int) (wants int, applies bool) {
	each := r.Load / float64(max(r.Instances, 1))
	switch {
	case s.Above != nil && each > *s.Above:
		settled := max(count-r.Starting-r.Missing, 0)
		return max(count, settled+max(s.Change.Up(settled), 1)), true
	case s.Below != nil && each < *s.Below:
		return max(count-s.Change.Up(count), 0), true
	}
	return count, false
}

// demand is the count that the readings of one sample ask for together.
type demand struct {
	count    int
	known    bool   // at least one reading is known
	complete bool   // all data exists, so the count may decrease
	missing  string // which data is missing
}

// demandOf returns the greatest count of all targets and applying steps. If no reading is known, the count stays.
func demandOf(spec *core.ScaleSpec, readings []Reading, count int) demand {
	if len(readings) == 0 { // only schedules: no load asks for an instance, and min decides
		return demand{known: true, complete: true}
	}

	w := demand{count: -1, complete: true}
	for i := range readings {
		r := &readings[i]
		if !r.complete() && w.complete {
			w.complete, w.missing = false, missingNote(spec, i, r)
		}
		if !r.known() {
			continue
		}
		w.known = true
		if wants, applies := readingDemand(spec, i, r, count); applies {
			w.count = max(w.count, wants)
		}
	}
	if w.count < 0 {
		w.count = count
	}
	return w
}

// readingDemand returns the count for target or step i. Targets have the first indexes, then come the steps.
func readingDemand(spec *core.ScaleSpec, i int, r *Reading, count int) (wants int, applies bool) {
	if i < len(spec.Targets) {
		return r.target(&spec.Targets[i], spec.Tolerance, count), true
	}
	return r.step(&spec.Steps[i-len(spec.Targets)], count)
}

// measuredAt returns the name of target or step i, and what it measures.
func measuredAt(spec *core.ScaleSpec, i int) (name string, m *core.Measured) {
	if i < len(spec.Targets) {
		return spec.Targets[i].Name, &spec.Targets[i].Measured
	}
	s := &spec.Steps[i-len(spec.Targets)]
	return s.Name, &s.Measured
}
