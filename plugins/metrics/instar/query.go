package instar

import (
	"context"
	"errors"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/instarhq/instar/plugins/metrics/evaluation"
	"github.com/instarhq/instar/sdk"
)

// Limits of queries: the time and the number of samples in memory of each, and the number of concurrent ones. A sample
// takes 16 bytes.
const (
	queryTime     = 25 * time.Second
	querySamples  = 10_000_000
	queriesAtOnce = 4
)

func newEngine() *promql.Engine {
	return promql.NewEngine(promql.EngineOpts{
		MaxSamples: querySamples, Timeout: queryTime, EnableAtModifier: true, EnableNegativeOffset: true,
		Parser:                   parser.NewParser(parser.Options{}),
		NoStepSubqueryIntervalFn: func(int64) int64 { return time.Minute.Milliseconds() },
	})
}

var _ evaluation.Backend = (*database)(nil)

// Evaluate implements evaluation.Backend.
func (d *database) Evaluate(ctx context.Context, expression string, r evaluation.Range) (evaluation.Answer, error) {
	select {
	case d.turns <- struct{}{}:
		defer func() { <-d.turns }()
	case <-ctx.Done():
		return evaluation.Answer{}, ctx.Err()
	}
	h, release, err := d.use()
	if err != nil {
		return evaluation.Answer{}, err
	}
	defer release()
	query, err := d.engine.NewRangeQuery(ctx, h, promql.NewPrometheusQueryOpts(false, r.Lookback, nil), expression,
		r.Start, r.End, r.Step)
	if err != nil {
		return evaluation.Answer{}, sdk.InvalidConfig("query", "%w", err)
	}
	defer query.Close()
	result := query.Exec(ctx)
	if result.Err != nil {
		return evaluation.Answer{}, queryError(ctx, result.Err)
	}
	matrix, err := result.Matrix()
	if err != nil {
		return evaluation.Answer{}, err
	}
	warnings, _ := result.Warnings.CountWarningsAndInfo()
	answer := evaluation.Answer{Partial: warnings > 0}
	for _, series := range matrix {
		s := sdk.Series{Labels: series.Metric.Map(), Samples: make([]sdk.Sample, len(series.Floats))}
		for n, p := range series.Floats {
			s.Samples[n] = sdk.Sample{At: time.UnixMilli(p.T).UTC(), Value: p.F}
		}
		answer.Series = append(answer.Series, s)
	}
	return answer, nil
}

func queryError(ctx context.Context, err error) error {
	var (
		many    promql.ErrTooManySamples
		late    promql.ErrQueryTimeout
		storage promql.ErrStorage
	)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.As(err, &many):
		return sdk.InvalidConfig("query",
			"the query reads more than %d samples: select fewer series or a shorter window", querySamples)
	case errors.As(err, &late):
		return sdk.Unavailable(0, "the query takes longer than %s: select fewer series or a shorter window", queryTime)
	case errors.As(err, &storage):
		return sdk.Unavailable(time.Second, "read samples: %w", err)
	}
	return sdk.InvalidConfig("query", "%w", err)
}
