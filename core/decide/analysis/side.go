package analysis

import (
	"math"
	"time"

	"github.com/instarhq/instar/core/decide/measure"
)

// Side is what was measured of one revision.
type Side struct {
	Revision  int
	Requests  float64
	Errors    float64
	Latencies *measure.Histogram // nil: unknown
	// CPU has the CPU time for each request, in seconds, for each point at which both are known.
	CPU       []float64
	Rate      float64   // requests a second at these points
	Instances float64   // the mean number of instances at these points
	Newest    time.Time // the newest point at which it got requests
}

// NewSide adds up the measurements of a revision's instances.
func NewSide(load *measure.Load, service string, revision int) Side {
	s := Side{Revision: revision, Latencies: load.Latencies[service][revision]}
	type sum struct{ cpu, requests, instances float64 }
	sums := map[time.Time]sum{}
	for i := range load.Instances {
		inst := &load.Instances[i]
		if inst.Service != service || inst.Revision != revision {
			continue
		}
		for j, p := range inst.Points {
			if !math.IsNaN(p.Requests) {
				seconds := lengthOf(inst.Points, j).Seconds()
				s.Requests += p.Requests * seconds
				s.Errors += p.Errors * seconds
				if p.Requests > 0 && p.At.After(s.Newest) {
					s.Newest = p.At
				}
			}
			before := sums[p.At]
			// not a number if one of them is unknown
			sums[p.At] = sum{before.cpu + p.CPU, before.requests + p.Requests, before.instances + 1}
		}
	}
	for _, sum := range sums {
		if sum.requests > 0 && !math.IsNaN(sum.cpu) {
			s.CPU = append(s.CPU, sum.cpu/sum.requests)
			s.Rate, s.Instances = s.Rate+sum.requests, s.Instances+sum.instances
		}
	}
	if points := float64(len(s.CPU)); points > 0 {
		s.Rate, s.Instances = s.Rate/points, s.Instances/points
	}
	return s
}

// NewServingSide is NewSide for the revision that has all the traffic. The requests that have failed without reaching
// an instance count for it, as they do in core/decide/answers.
func NewServingSide(load *measure.Load, service string, revision int) Side {
	s := NewSide(load, service, revision)
	for _, rate := range load.Unserved[service] {
		unserved := rate.PerSecond * measure.Step.Seconds()
		s.Requests += unserved
		s.Errors += unserved
	}
	return s
}

// lengthOf returns the time that a point covers: a step, or a minute for older ones.
func lengthOf(points []measure.Point, i int) time.Duration {
	switch {
	case i > 0:
		return points[i].At.Sub(points[i-1].At)
	case len(points) > 1 && points[1].At.Sub(points[0].At) == time.Minute:
		return time.Minute
	}
	return measure.Step
}
