package evaluation

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/instarhq/instar/sdk"
)

// maxStaleAge is how old the newest sample may be for a stale result. If it is older, the result is "no data".
const maxStaleAge = time.Hour

var grammar = parser.NewParser(parser.Options{})

// queryStale answers a query that has no result in its window. If the newest sample is older than the window, the
// answer is the result at that time. Otherwise it is "no data": a comparison, for example, may have no result although
// there are samples.
func queryStale(ctx context.Context, backend Backend, q sdk.Query, r Range) (sdk.Result, error) {
	none := sdk.Result{Status: sdk.ResultNoData}
	newest := newestSampleOf(q.Text)
	if newest == "" {
		return none, nil
	}
	latest, err := backend.Evaluate(ctx, newest, Range{Start: r.End, End: r.End, Step: r.Step, Lookback: maxStaleAge})
	if err != nil {
		return sdk.Result{}, err
	}
	if len(latest.Series) == 0 {
		return none, nil
	}
	at := time.UnixMilli(int64(latest.Series[0].Samples[0].Value * 1000)).UTC()
	if at.After(q.At.Add(-q.Window)) {
		return none, nil
	}
	old, err := backend.Evaluate(ctx, q.Text, Range{Start: at, End: at, Step: r.Step, Lookback: r.Lookback})
	if err != nil {
		return sdk.Result{}, err
	}
	old = dropInfinite(old)
	if len(old.Series) == 0 {
		return none, nil
	}
	return sortSeries(sdk.Result{Status: sdk.ResultStale, Series: old.Series}, q), nil
}

// newestSampleOf returns an expression for the time of the newest sample that the given expression reads. It returns ""
// if the expression reads no samples, or has an offset or an @ modifier.
func newestSampleOf(expression string) string {
	tree, err := grammar.ParseExpr(expression)
	if err != nil { // a newer server may have functions that this parser does not know
		return ""
	}
	var times []string
	shifted := false
	parser.Inspect(tree, func(node parser.Node, _ []parser.Node) error {
		if s, ok := node.(*parser.VectorSelector); ok {
			shifted = shifted || s.OriginalOffset != 0 || s.Timestamp != nil || s.StartOrEnd != 0
			times = append(times, fmt.Sprintf("timestamp(%s)", s))
		}
		return nil
	})
	if shifted || len(times) == 0 {
		return ""
	}
	return "max(" + strings.Join(times, " or ") + ")"
}
