package rush

import (
	"math"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/load"
)

// Result describes how well the number of instances followed the load.
type Result struct {
	Requests, Failed int
	Failures         []string // the first failures
	// Instances is the total time of all instances. Ideal is the minimum if the load of each second were known in
	// advance.
	Instances, Ideal time.Duration
	// These are 99th percentiles of the latency of normal customers: Before is the value before the increase, Worst
	// the highest value of a Moment after it, and After the value at the end of the peak.
	Before, Worst, After time.Duration
	// Back is the time from the increase until latencies are normal for the rest of the peak; negative: they are not.
	Back time.Duration
}

// Moment is the length of the intervals for latencies.
const Moment = 5 * time.Second

// unusual is the factor from which a latency is not normal any more.
const unusual = 3

func (r *rush) result(records []core.Record, usual, more *load.Result) (*Result, error) {
	out := &Result{
		Requests: len(usual.Records) + len(more.Records),
		Failed:   usual.Failed() + more.Failed(),
		Failures: append(usual.Failures(10), more.Failures(10)...),
		Ideal:    ideal(&r.spec, r.calm, r.end, usual, more),
		Before:   usual.Percentile(0.99, load.Window{From: r.calm, To: r.rise}),
		Back:     -1,
	}
	for at := r.rise; !at.Add(Moment).After(r.fall); at = at.Add(Moment) {
		window := load.Window{From: at, To: at.Add(Moment)}
		out.After = max(usual.Percentile(0.99, window), more.Percentile(0.99, window))
		out.Worst = max(out.Worst, out.After)
		switch {
		case out.After > unusual*out.Before:
			out.Back = -1
		case out.Back < 0:
			out.Back = at.Sub(r.rise)
		}
	}
	var err error
	out.Instances, err = judge.InstanceTime(records, r.Service, r.calm, r.end)
	return out, err
}

// ideal returns the minimum total time of instances if the load of each second were known in advance. It divides the
// planned requests by the target of each instance. As in the declaration, the number does not decrease within the
// window for scaling in.
func ideal(spec *core.ScaleSpec, from, to time.Time, runs ...*load.Result) time.Duration {
	window := int(spec.In.Window.Std() / time.Second)
	seconds := make([]int, int(to.Sub(from)/time.Second)) // the number of necessary instances in each second
	for i := range seconds {
		begin, sent := from.Add(time.Duration(i)*time.Second), 0
		for _, run := range runs {
			for j := range run.Records {
				if at := run.Start.Add(run.Records[j].Intended); !at.Before(begin) && at.Before(begin.Add(time.Second)) {
					sent++
				}
			}
		}
		seconds[i] = wanted(spec, float64(sent))
	}
	total := time.Duration(0)
	for i := range seconds {
		most := 0
		for _, n := range seconds[max(0, i-window) : i+1] {
			most = max(most, n)
		}
		total += time.Duration(most) * time.Second
	}
	return total
}

// wanted returns how many instances a rate of requests needs.
func wanted(spec *core.ScaleSpec, rate float64) int {
	n := spec.Min
	for i := range spec.Targets {
		if t := &spec.Targets[i]; t.Measure == core.MeasureRequests {
			n = max(n, int(math.Ceil(rate/t.Value)))
		}
	}
	return min(n, spec.Max)
}
