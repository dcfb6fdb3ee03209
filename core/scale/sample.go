package scale

import (
	"errors"
	"math"
	"math/bits"
	"slices"
	"sort"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
)

// Population has the measurements of a service's instances. Samples are computed from it.
type Population struct {
	Spec      *core.ScaleSpec
	Count     int // the current desired count
	Instances []Instance
	Serving   []Serving // oldest first; before the first one all revisions count
	Gaps      []Gap
	WarmUp    time.Duration
	// Number returns the result of the query of a target or step for a time. With measure.PartialError the real value
	// may be greater.
	Number func(m *core.Measured, at time.Time) (float64, error)
	// Fit returns the reading of the measure fit for a time; nil: it is not known.
	Fit func(at time.Time) Reading
}

// Instance is an instance with its measurements.
type Instance struct {
	Revision int
	Created  time.Time // zero: it is gone, or drains
	Healthy  time.Time // since when it has been healthy; zero: it is not
	Limits   core.Resources
	Points   []measure.Point // oldest first
}

// Serving names the revisions that have had the traffic since a time.
type Serving struct {
	Since     time.Time
	Revisions []int
	// Canary is a further revision that has a part of the traffic, with as many instances as the others; 0: none.
	Canary int
}

// Gap records that the measurements of a node are missing up to a time.
type Gap struct {
	Until  time.Time
	Reason string // "n3 did not answer"
}

// WarmUp returns the time for which the load of a new healthy instance does not count: the declared time, or the median
// time in which instances have become healthy. Programs need about the same time again to compile code and fill caches.
func WarmUp(spec *core.ScaleSpec, instances []Instance) time.Duration {
	const most = 5 * time.Minute
	if spec.WarmUp > 0 {
		return spec.WarmUp.Std()
	}
	return min(StartTime(instances), most)
}

// StartTime returns the median time between the creation of an instance and its being healthy; 0 if none is healthy.
func StartTime(instances []Instance) time.Duration {
	var took []time.Duration
	for i := range instances {
		if inst := &instances[i]; !inst.Created.IsZero() && inst.Healthy.After(inst.Created) {
			took = append(took, inst.Healthy.Sub(inst.Created))
		}
	}
	if len(took) == 0 {
		return 0
	}
	slices.Sort(took)
	return took[(len(took)-1)/2]
}

// At returns the sample for a time: the measurements of the tick that ended then.
func (p *Population) At(at time.Time) Sample {
	seen := make([]observed, len(p.Instances))
	serving := p.servingAt(at)
	for i := range p.Instances {
		seen[i] = p.Instances[i].observe(at, p.WarmUp)
		seen[i].serves = serving.Revisions == nil || slices.Contains(serving.Revisions, p.Instances[i].Revision)
		seen[i].canary = serving.Canary != 0 && serving.Canary == p.Instances[i].Revision
	}
	weighPartialTicks(seen)
	idle, busy := isIdle(seen), hasRequests(seen)
	s := Sample{At: at, Readings: make([]Reading, len(p.Spec.Targets)+len(p.Spec.Steps))}
	// A target or a step reports a gap itself, in its reading.
	s.MayServe = busy || len(s.Readings) == 0 && p.partial(at) != ""
	for i := range s.Readings {
		r := &s.Readings[i]
		_, m := measuredAt(p.Spec, i)
		if m.Measure == core.MeasureFit {
			*r = Reading{Failure: "the room of a pool is not recorded"}
			if p.Fit != nil {
				*r = p.Fit(at)
			}
			continue
		}
		if m.Measure == core.MeasureQuery {
			*r = p.query(m, at, seen)
		} else {
			*r = p.withCanary(p.read(m.Measure, seen), m.Measure, seen)
			r.Partial = p.partial(at)
			if r.Instances+r.Starting+r.Missing == 0 && r.Load == 0 && hasRequests(seen) {
				r.Load = threshold(p.Spec, i) // requests wait for the first instance
			}
		}
		r.Idle, r.Busy = idle, busy && r.Load+r.StartingLoad == 0 && r.Failure == ""
	}
	return s
}

func (p *Population) servingAt(at time.Time) (serving Serving) {
	for i := range p.Serving {
		if !p.Serving[i].Since.After(at) {
			serving = p.Serving[i]
		}
	}
	return serving
}

func (p *Population) partial(at time.Time) string {
	for i := range p.Gaps {
		if !at.After(p.Gaps[i].Until) {
			return p.Gaps[i].Reason
		}
	}
	return ""
}

// observed has the measurements of an instance in one tick.
type observed struct {
	mean    measure.Point // NaN where nothing was measured
	steps   uint32        // the steps of the tick that have a point, one bit each
	sent    int           // how many of these have requests: an instance has none while it starts
	limits  core.Resources
	serves  bool // its revision has the traffic
	canary  bool // its revision has a part of the traffic beside those that serve
	there   bool // it still exists
	settled bool // it was healthy for the whole tick
	warm    bool // its load counts
}

func (inst *Instance) observe(at time.Time, warmUp time.Duration) observed {
	there := !inst.Created.IsZero() && !inst.Created.After(at)
	settled := there && !inst.Healthy.IsZero() && !inst.Healthy.After(at.Add(-Tick))
	mean, steps, sent := mean(inst.Points, at)
	return observed{
		mean: mean, steps: steps, sent: sent, limits: inst.Limits, there: there, settled: settled,
		warm: settled && !inst.Healthy.Add(warmUp).After(at) || !there,
	}
}

// weighPartialTicks reduces the load of instances that existed only for a part of the tick to that part. Else the
// requests that they took over from others would count twice.
func weighPartialTicks(seen []observed) {
	all := uint32(0)
	for i := range seen {
		all |= seen[i].steps
	}
	for i := range seen {
		if o := &seen[i]; !o.settled && o.steps != 0 {
			whole := float64(bits.OnesCount32(all))
			ran, served := float64(bits.OnesCount32(o.steps))/whole, float64(max(o.sent, 1))/whole
			o.mean.CPU, o.mean.Requests, o.mean.InFlight = o.mean.CPU*ran, o.mean.Requests*served, o.mean.InFlight*served
		}
	}
}

// mean returns the average of the points in the tick that ends at a time, the steps that have a point, and how many
// have requests.
func mean(points []measure.Point, at time.Time) (measure.Point, uint32, int) {
	from := sort.Search(len(points), func(i int) bool { return points[i].At.After(at.Add(-Tick)) })
	var sums, counts [5]float64
	steps := uint32(0)
	for i := from; i < len(points) && !points[i].At.After(at); i++ {
		p := &points[i]
		steps |= 1 << (at.Sub(p.At) / measure.Step)
		for j, v := range [...]float64{p.CPU, p.Memory, p.Requests, p.InFlight, p.Latency} {
			if isLoad(v) {
				sums[j], counts[j] = sums[j]+v, counts[j]+1
			}
		}
	}
	for j := range sums {
		sums[j] /= counts[j] // NaN without any
	}
	return measure.Point{
		At: at, CPU: sums[0], Memory: sums[1], Requests: sums[2], InFlight: sums[3], Latency: sums[4],
	}, steps, int(counts[2])
}

// load returns the load for a measure; NaN if it is unknown.
func (o *observed) load(m core.ScaleMeasure) float64 {
	switch m {
	case core.MeasureCPU:
		if o.limits.CPU > 0 {
			return o.mean.CPU * 1000 / float64(o.limits.CPU)
		}
		return o.mean.CPU
	case core.MeasureMemory:
		if o.limits.Memory > 0 {
			return o.mean.Memory / float64(o.limits.Memory)
		}
		return math.NaN()
	case core.MeasureRequests:
		return o.mean.Requests
	case core.MeasureInFlight:
		return o.mean.InFlight
	case core.MeasureLatency:
		if math.IsNaN(o.mean.Latency) && o.mean.Requests == 0 {
			return 0 // no requests, so none was slow
		}
		return o.mean.Latency
	}
	return math.NaN()
}

// read adds up a measure over all instances. Requests count for every revision, because clients will send the same
// number again. CPU, memory and latency count only for warm instances of revisions that have the traffic.
func (p *Population) read(m core.ScaleMeasure, seen []observed) Reading {
	var r Reading
	demand := m == core.MeasureRequests || m == core.MeasureInFlight
	for i := range seen {
		o := &seen[i]
		load := o.load(m)
		known := isLoad(load)
		switch {
		case demand && known:
			r.Load += load
			if o.there && o.serves {
				r.Instances++
			}
		case !o.serves, !o.there && !known:
		case !known && o.settled:
			r.Missing++
		case !known:
			r.Starting++
		case o.warm:
			r.Load += load
			r.Instances++
		default:
			r.Starting++
			r.StartingLoad += load
		}
	}
	switch none := r.Instances == 0 && r.Load == 0 && r.StartingLoad == 0; {
	case none && r.Missing+r.Starting > 0:
		r.Failure = "nothing was measured"
	case none && p.Count > 0: // all have failed, so no requests does not mean that no client sends any
		r.Failure = "no instance runs"
	}
	return r
}

// query returns the reading for the result of a query.
func (p *Population) query(m *core.Measured, at time.Time, seen []observed) Reading {
	var r Reading
	for i := range seen {
		if o := &seen[i]; o.serves && (o.settled || !o.there && !math.IsNaN(o.mean.CPU)) {
			r.Instances++
		}
	}
	number, err := p.Number(m, at)
	if partial := (*measure.PartialError)(nil); errors.As(err, &partial) {
		r.Partial, err = partial.Reason, nil
	}
	switch {
	case err != nil:
		r.Failure = err.Error()
	case !isLoad(number):
		r.Failure = "the result of the query is not a number of 0 or more"
	case m.Average:
		r.Load = number * float64(max(r.Instances, 1))
	default:
		r.Load = number
	}
	return r
}

// isIdle reports whether it is certain that no request arrived, and none was in flight.
func isIdle(seen []observed) bool {
	known := false
	for i := range seen {
		switch o := &seen[i]; {
		case o.mean.Requests > 0 || o.mean.InFlight > 0:
			return false
		case o.mean.Requests == 0:
			known = true
		case o.there && o.settled && o.serves:
			return false
		}
	}
	return known
}

// hasRequests reports whether requests arrived, or were in flight.
func hasRequests(seen []observed) bool {
	return slices.ContainsFunc(seen, func(o observed) bool { return o.mean.Requests > 0 || o.mean.InFlight > 0 })
}
