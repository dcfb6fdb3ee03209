package apitest

import (
	"context"
	"math"
	"time"

	"github.com/instarhq/instar/core"
)

// queryMetrics answers "load" with two series over the whole window, "none" with nothing, and refuses all else.
func queryMetrics(_ context.Context, q core.MetricsQuery) (core.MetricsAnswer, error) {
	answer := core.MetricsAnswer{
		Status: core.MetricsNoData, Node: "n1", Target: "instar/local", From: q.At.Add(-q.Window), To: q.At,
		Series: []core.MetricsSeries{},
	}
	if q.Text == "none" {
		return answer, nil
	}
	if q.Text != "load" || q.Target != "" && q.Target != "local" {
		return answer, core.Errorf(core.CodeInvalid, "query: %q is not a valid query", q.Text)
	}
	step := q.Step
	if step == 0 {
		step = q.Window / 60
	}
	answer.Status = core.MetricsPartial
	for _, service := range []string{"docs", "shop"} {
		s := core.MetricsSeries{Labels: map[string]string{"__name__": "load", "service": service}}
		for at := answer.From.Add(step); !at.After(q.At); at = at.Add(step) {
			share := float64(at.Sub(answer.From)) / float64(q.Window)
			value := 10 * share
			if service == "shop" {
				value = 100 + 50*math.Sin(2*math.Pi*share)
			}
			sample := core.MetricsSample{At: at.Truncate(time.Millisecond), Value: &value}
			if share > 0.4 && share < 0.5 {
				sample.Value = nil
			}
			s.Samples = append(s.Samples, sample)
		}
		answer.Series = append(answer.Series, s)
	}
	return answer, nil
}
