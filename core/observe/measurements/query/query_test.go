package query_test

import (
	"context"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/observe/measurements/query"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

// drivers are the metrics targets of a node with fixed answers.
type drivers map[string]reply

type reply struct {
	result sdk.Result
	err    error
}

// Metrics implements query.Drivers.
func (d drivers) Metrics(_, target string) (sdk.Metrics, error) {
	return answering{&sdktest.NoopMetrics{}, d[target]}, nil
}

type answering struct {
	*sdktest.NoopMetrics
	reply
}

// Query implements sdk.Metrics.
func (a answering) Query(context.Context, sdk.Query) (sdk.Result, error) { return a.result, a.err }

// asker has the targets "away", which is not healthy, "first" and "second".
func asker(t *testing.T, d drivers) *query.Asker {
	t.Helper()
	st := state.New(coretest.NewStore())
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = st.Run(ctx) // ends with the test
	}()
	t.Cleanup(func() { cancel(); <-ended })
	_, err := st.Update(t.Context(), core.Meta{Principal: "agent:n1", Verb: "test.put"}, func(tx *state.Tx) error {
		state.Nodes.Put(tx, "n1", core.Node{Format: 1, Name: "n1", Targets: []core.Target{
			{Kind: core.DriverCompute, Driver: "process", Name: "local", Healthy: true},
			{Kind: core.DriverMetrics, Driver: "noop", Name: "away", Reason: "driver exited"},
			{Kind: core.DriverMetrics, Driver: "noop", Name: "first", Healthy: true},
			{Kind: core.DriverMetrics, Driver: "noop", Name: "second", Healthy: true},
		}})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return query.New(query.Config{Node: "n1", State: st, Drivers: d, Logger: hclog.NewNullLogger()})
}

var now = time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)

func result(status sdk.ResultStatus, lists ...[]float64) reply {
	r := sdk.Result{Status: status}
	for _, values := range lists {
		s := sdk.Series{}
		for n, v := range values {
			s.Samples = append(s.Samples, sdk.Sample{At: now.Add(time.Duration(n+1-len(values)) * time.Second), Value: v})
		}
		r.Series = append(r.Series, s)
	}
	return reply{result: r}
}

// The most useful of several answers counts.
func TestBestAnswer(t *testing.T) {
	t.Parallel()
	down := reply{err: sdk.Unavailable(0, "it is down")}
	wrong := reply{err: sdk.InvalidConfig("query", "parse error")}
	for name, c := range map[string]struct {
		target        string
		first, second reply
		status        core.MetricsStatus
		from          string
		fails         core.Code
	}{
		"the only one with data": {
			"", result(sdk.ResultNoData), result(sdk.ResultOK, []float64{1}), core.MetricsOK, "noop/second", "",
		},
		"the longer past": {
			"", result(sdk.ResultOK, []float64{1}), result(sdk.ResultOK, []float64{1, 2}), core.MetricsOK, "noop/second", "",
		},
		"all rather than more": {
			"", result(sdk.ResultOK, []float64{1}), result(sdk.ResultPartial, []float64{1, 2}), core.MetricsOK, "noop/first", "",
		},
		"the one that answers": {"", down, result(sdk.ResultNoData), core.MetricsNoData, "noop/second", ""},
		"the requested one": {
			"first", result(sdk.ResultNoData), result(sdk.ResultOK, []float64{1}), core.MetricsNoData, "noop/first", "",
		},
		"that by its whole name": {
			"noop/first", result(sdk.ResultNoData), result(sdk.ResultOK, []float64{1}), core.MetricsNoData, "noop/first", "",
		},
		"a query that is wrong":        {"", down, wrong, "", "", core.CodeInvalid},
		"none answers":                 {"", down, down, "", "", core.CodeUnavailable},
		"one that is not healthy":      {"away", down, down, "", "", core.CodeUnavailable},
		"a target that does not exist": {"other", down, down, "", "", core.CodeNotFound},
	} {
		a := asker(t, drivers{"first": c.first, "second": c.second, "away": down})
		got, err := a.Query(t.Context(), core.MetricsQuery{Text: "load", Target: c.target, At: now, Window: time.Minute})
		if core.CodeOf(err) != c.fails || got.Status != c.status || got.Target != c.from {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

// Automatic scaling gets one complete and current number, or the reason why there is none.
func TestNumber(t *testing.T) {
	t.Parallel()
	down, none := reply{err: sdk.Unavailable(0, "it is down")}, result(sdk.ResultNoData)
	for name, c := range map[string]struct {
		source        string
		first, second reply
		want          float64
		fails         string
	}{
		"the newest sample": {"first", result(sdk.ResultOK, []float64{3, 4, 7}), down, 7, ""},
		"no data":           {"first", none, down, 0, "no data"},
		"a part":            {"first", result(sdk.ResultPartial, []float64{3}), down, 3, "a part"},
		"old data":          {"first", result(sdk.ResultStale, []float64{3}), down, 0, "over 2m0s old"},
		"several series": {
			"first", result(sdk.ResultOK, []float64{1}, []float64{2}), down, 0, "2 series",
		},
		"0/0":      {"first", result(sdk.ResultOK, []float64{math.NaN()}), down, 0, "not a number"},
		"an error": {"first", reply{err: errors.New("broken")}, down, 0, "broken"},
		"below 0":  {"first", result(sdk.ResultOK, []float64{-3}), down, -3, ""},
		"the largest of two targets": {
			"", result(sdk.ResultOK, []float64{0}), result(sdk.ResultOK, []float64{50}), 50,
			"away is not healthy: driver exited",
		},
		"one of two does not have it": {
			"", none, result(sdk.ResultOK, []float64{50}), 50, "away is not healthy: driver exited",
		},
		"one of two does not answer":         {"", result(sdk.ResultOK, []float64{0}), down, 0, "noop/second: it is down"},
		"none of several has it":             {"", none, none, 0, "away is not healthy: driver exited"},
		"the only one is not healthy":        {"away", none, none, 0, "it is down"},
		"the one that should does not exist": {"other", none, none, 0, "no metrics target"},
	} {
		a := asker(t, drivers{"first": c.first, "second": c.second, "away": down})
		got, err := a.Number(t.Context(),
			core.Measured{Measure: core.MeasureQuery, Query: "sum(queue)", Source: c.source}, now)
		if got != c.want || (err == nil) != (c.fails == "") || err != nil && !strings.Contains(err.Error(), c.fails) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
		if partial := (*measure.PartialError)(nil); errors.As(err,
			&partial) != (err != nil && c.want != 0 || name == "one of two does not answer") {
			t.Errorf("%s: %#v", name, err)
		}
	}
}
