package prometheus

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"time"

	v1 "github.com/prometheus/client_golang/api/prometheus/v1"
	"github.com/prometheus/common/model"

	"github.com/instarhq/instar/plugins/metrics/evaluation"
	"github.com/instarhq/instar/sdk"
)

// queryTime limits the time of a query. The driver itself has 30 s (see sdk.Metrics).
const queryTime = 25 * time.Second

// server is a Prometheus server.
type server struct {
	url string
	api v1.API
}

var _ evaluation.Backend = server{}

// Evaluate implements evaluation.Backend.
func (s server) Evaluate(ctx context.Context, expression string, r evaluation.Range) (evaluation.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTime)
	defer cancel()
	value, warnings, _, err := s.api.QueryRange(ctx, expression, v1.Range{Start: r.Start, End: r.End, Step: r.Step},
		v1.WithTimeout(queryTime), v1.WithLookbackDelta(r.Lookback))
	if err != nil {
		return evaluation.Answer{}, s.explain(ctx, err)
	}
	matrix, ok := value.(model.Matrix)
	if !ok {
		return evaluation.Answer{}, sdk.Unavailable(0, "%s has answered a range query with a %s instead of a matrix",
			s.url, value.Type())
	}
	answer := evaluation.Answer{Partial: len(warnings) > 0}
	for _, stream := range matrix {
		series := sdk.Series{
			Labels: make(map[string]string, len(stream.Metric)), Samples: make([]sdk.Sample, len(stream.Values)),
		}
		for name, value := range stream.Metric {
			series.Labels[string(name)] = string(value)
		}
		for n, p := range stream.Values {
			series.Samples[n] = sdk.Sample{At: p.Timestamp.Time().UTC(), Value: float64(p.Value)}
		}
		answer.Series = append(answer.Series, series)
	}
	return answer, nil
}

// explain converts an error of the client: InvalidConfig if the query is wrong, Unavailable if the server has failed.
func (s server) explain(ctx context.Context, err error) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	var (
		answered *v1.Error
		failed   *url.Error
		late     net.Error
		long     *http.MaxBytesError
	)
	switch {
	case errors.As(err, &long):
		return sdk.InvalidConfig("query", "the answer is larger than %d MiB: select fewer series or a shorter window",
			maxAnswer>>20)
	case errors.Is(ctx.Err(), context.DeadlineExceeded), errors.As(err, &late) && late.Timeout():
		return sdk.Unavailable(0, "%s does not answer in time", s.url)
	case errors.As(err, &answered):
		switch answered.Type {
		case v1.ErrBadData, v1.ErrExec:
			return sdk.InvalidConfig("query", "%s", answered.Msg)
		case v1.ErrTimeout, v1.ErrCanceled:
			return sdk.Unavailable(0, "%s: %s", s.url, answered.Msg)
		}
		return sdk.Unavailable(time.Second, "%s does not answer like a Prometheus server: %s", s.url, answered.Msg)
	case errors.As(err, &failed):
		return sdk.Unavailable(time.Second, "%s: %w", s.url, failed.Err)
	}
	return sdk.Unavailable(time.Second, "%s: %w", s.url, err)
}
