package sdktest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/instarhq/instar/sdk"
)

// NoopMetrics is a metrics driver without a backend. The query "12" returns one series with the value 12, and "none"
// returns no data. The name of a metric returns the samples that Write has stored. Other queries are refused.
type NoopMetrics struct {
	Name   string     // default "noop"
	Health sdk.Health // reported if Reason is set; default healthy

	mu     sync.Mutex
	stored map[string]*sdk.Series // by their labels; each with its latest noopSamples
}

const noopSamples = 1000

var (
	_ sdk.Metrics       = (*NoopMetrics)(nil)
	_ sdk.MetricsWriter = (*NoopMetrics)(nil)
)

// Describe implements sdk.Driver.
func (d *NoopMetrics) Describe(context.Context) (sdk.Description, error) {
	return sdk.Description{
		Name: orDefault(d.Name, "noop"), Version: "0.1.0", Kind: sdk.KindMetrics, Scope: sdk.ScopeNode,
		Doc: "Constant series, for tests and benchmarks.", Capabilities: []sdk.Capability{sdk.CapWrite},
	}, nil
}

// Configure implements sdk.Driver.
func (d *NoopMetrics) Configure(_ context.Context, req sdk.ConfigureRequest) error {
	return sdk.Decode(nil, req.Config, &struct{}{})
}

// Probe implements sdk.Driver.
func (d *NoopMetrics) Probe(ctx context.Context, report func(sdk.Health) error) error {
	return probeOnce(ctx, d.Health, report)
}

// Query implements sdk.Metrics.
func (d *NoopMetrics) Query(ctx context.Context, q sdk.Query) (sdk.Result, error) {
	if err := ctx.Err(); err != nil {
		return sdk.Result{}, err
	}
	if q.Text == "none" {
		return sdk.Result{Status: sdk.ResultNoData}, nil
	}
	if written, known := d.written(q); known {
		return written, nil
	}
	value, err := strconv.ParseFloat(q.Text, 64)
	if err != nil {
		return sdk.Result{}, sdk.InvalidConfig("query",
			"%q is not a valid query (examples: 12, none, or the name of a stored metric)", q.Text)
	}
	step := q.Step
	if step <= 0 {
		step = max(q.Window, time.Second)
	}
	series := sdk.Series{Labels: map[string]string{"source": "noop"}}
	series.Instance = series.Labels[q.InstanceLabel]
	for at := q.At.Add(-q.Window).Add(step); !at.After(q.At); at = at.Add(step) {
		series.Samples = append(series.Samples, sdk.Sample{At: at, Value: value})
	}
	return sdk.Result{Status: sdk.ResultOK, Series: []sdk.Series{series}}, nil
}

// Write implements sdk.MetricsWriter.
func (d *NoopMetrics) Write(_ context.Context, series []sdk.Series) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	nameless := 0
	for _, s := range series {
		if s.Labels[sdk.LabelName] == "" {
			nameless++
			continue
		}
		d.store(s)
	}
	if nameless > 0 {
		return sdk.InvalidConfig("series", "%d of %d series have no label %s", nameless, len(series), sdk.LabelName)
	}
	return nil
}

func (d *NoopMetrics) store(s sdk.Series) {
	key := fmt.Sprint(s.Labels) // fmt sorts the keys of a map
	known := d.stored[key]
	if known == nil {
		if d.stored == nil {
			d.stored = map[string]*sdk.Series{}
		}
		known = &sdk.Series{Labels: maps.Clone(s.Labels)}
		d.stored[key] = known
	}
	for _, p := range s.Samples {
		at, has := slices.BinarySearchFunc(known.Samples, p, func(a, b sdk.Sample) int { return a.At.Compare(b.At) })
		if !has {
			known.Samples = slices.Insert(known.Samples, at, p)
		}
	}
	known.Samples = known.Samples[max(0, len(known.Samples)-noopSamples):]
}

// written returns the stored samples of a metric, if it has any.
func (d *NoopMetrics) written(q sdk.Query) (r sdk.Result, known bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r.Status = sdk.ResultNoData
	for _, key := range slices.Sorted(maps.Keys(d.stored)) {
		s := d.stored[key]
		if s.Labels[sdk.LabelName] != q.Text {
			continue
		}
		known = true
		found := sdk.Series{Labels: maps.Clone(s.Labels), Instance: s.Labels[q.InstanceLabel]}
		for _, p := range s.Samples {
			if p.At.After(q.At.Add(-q.Window)) && !p.At.After(q.At) {
				found.Samples = append(found.Samples, p)
			}
		}
		if len(found.Samples) > 0 {
			r.Status, r.Series = sdk.ResultOK, append(r.Series, found)
		}
	}
	return r, known
}
