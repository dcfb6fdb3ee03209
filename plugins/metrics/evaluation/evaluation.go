package evaluation

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/instarhq/instar/sdk"
)

const (
	// maxPoints is the largest number of samples of a series in an answer. Prometheus has the same limit.
	maxPoints = 11000
	// defaultPoints is the number of samples if the query has no step.
	defaultPoints = 60
	// lookback is how old a sample may be to count as the current value. A shorter window lowers it.
	lookback = 5 * time.Minute
)

// Backend evaluates PromQL.
type Backend interface {
	// Evaluate computes an expression for each time of a range. It returns the errors of sdk.Metrics.
	Evaluate(ctx context.Context, expression string, r Range) (Answer, error)
}

// Range has the times from Start to End, Step apart, in whole milliseconds.
type Range struct {
	Start, End time.Time
	Step       time.Duration
	Lookback   time.Duration // how old a sample may be to count as the current value
}

// Answer has one sample per series and time of the range.
type Answer struct {
	Series []sdk.Series
	// Partial is true if the backend could not read all data.
	Partial bool
}

// Query answers a query of sdk.Metrics.
func Query(ctx context.Context, backend Backend, q sdk.Query) (sdk.Result, error) {
	r, err := rangeOf(q)
	if err != nil {
		return sdk.Result{}, err
	}
	answer, err := backend.Evaluate(ctx, q.Text, r)
	if err != nil {
		return sdk.Result{}, err
	}
	found := dropInfinite(answer)
	if len(found.Series) == 0 {
		return queryStale(ctx, backend, q, r)
	}
	result := sdk.Result{Status: sdk.ResultOK, Series: found.Series}
	if found.Partial {
		result.Status = sdk.ResultPartial
	}
	return sortSeries(result, q), nil
}

// rangeOf returns the times of the query's window. The last one is the end of the window.
func rangeOf(q sdk.Query) (Range, error) {
	switch {
	case q.Text == "":
		return Range{}, sdk.InvalidConfig("query", "the query is empty")
	case q.At.IsZero():
		return Range{}, sdk.InvalidConfig("at", "the query has no time")
	case q.Window < time.Millisecond:
		return Range{}, sdk.InvalidConfig("window", "the window is %s, and must be at least 1ms", q.Window)
	}
	step := q.Step
	if step <= 0 {
		step = max(q.Window/defaultPoints, time.Second)
	}
	step = max(step.Truncate(time.Millisecond), time.Millisecond)
	end := q.At.Truncate(time.Millisecond)
	count := int64(max(0, end.Sub(q.At.Add(-q.Window))-1) / step)
	if count >= maxPoints {
		return Range{}, sdk.InvalidConfig("step", "a window of %s has more than %d steps of %s", q.Window, maxPoints, step)
	}
	return Range{
		Start: end.Add(-time.Duration(count) * step), End: end, Step: step, Lookback: min(lookback, max(q.Window, step)),
	}, nil
}

// dropInfinite removes infinite samples, such as the results of a division by zero.
func dropInfinite(a Answer) Answer {
	left := Answer{Partial: a.Partial}
	for _, s := range a.Series {
		before := len(s.Samples)
		s.Samples = slices.DeleteFunc(s.Samples, func(p sdk.Sample) bool { return math.IsInf(p.Value, 0) })
		left.Partial = left.Partial || len(s.Samples) < before
		if len(s.Samples) > 0 {
			left.Series = append(left.Series, s)
		}
	}
	return left
}

// sortSeries sorts the series by their labels, and sets their instances.
func sortSeries(r sdk.Result, q sdk.Query) sdk.Result {
	for n := range r.Series {
		if q.InstanceLabel != "" {
			r.Series[n].Instance = r.Series[n].Labels[q.InstanceLabel]
		}
	}
	slices.SortFunc(r.Series, func(a, b sdk.Series) int { return compareLabels(a.Labels, b.Labels) })
	return r
}

func compareLabels(a, b map[string]string) int {
	for _, name := range slices.Compact(slices.Sorted(maps.Keys(union(a, b)))) {
		if c := cmp.Compare(a[name], b[name]); c != 0 {
			return c
		}
	}
	return 0
}

func union(a, b map[string]string) map[string]string {
	all := maps.Clone(a)
	if all == nil {
		all = map[string]string{}
	}
	maps.Copy(all, b)
	return all
}
