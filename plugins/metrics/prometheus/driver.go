package prometheus

import (
	"context"
	"encoding/json"
	"reflect"
	"sync"
	"time"

	v1 "github.com/prometheus/client_golang/api/prometheus/v1"

	"github.com/instarhq/instar/plugins/metrics/evaluation"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/watch"
)

const (
	probeEvery = 10 * time.Second
	probeTime  = 5 * time.Second
)

var _ sdk.Metrics = (*Driver)(nil)

// Driver queries the server of its target.
type Driver struct {
	probes watch.Health

	mu     sync.Mutex
	target target
	api    v1.API // nil until configured
}

// New makes the driver.
func New() *Driver { return &Driver{} }

// Describe implements sdk.Driver.
func (*Driver) Describe(context.Context) (sdk.Description, error) {
	return sdk.Description{
		Name: "prometheus", Version: "0.1.0", Kind: sdk.KindMetrics, Scope: sdk.ScopeCluster, Target: targetSchema,
		Doc: "Queries a Prometheus server, or a compatible one such as Thanos, Mimir or VictoriaMetrics.",
	}, nil
}

// CheckTarget implements sdk.TargetChecker.
func (*Driver) CheckTarget(_ context.Context, config json.RawMessage) error {
	_, err := decodeTarget(config)
	return err
}

// Configure implements sdk.Driver.
func (d *Driver) Configure(_ context.Context, req sdk.ConfigureRequest) error {
	t, err := decodeTarget(req.Config)
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.api != nil && reflect.DeepEqual(t, d.target) {
		return nil
	}
	client, err := t.client()
	if err != nil {
		return err
	}
	d.target, d.api = t, client
	d.probes.Changed()
	return nil
}

func (d *Driver) configured() (server, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.api == nil {
		return server{}, sdk.Unavailable(time.Second, "the driver is not configured yet")
	}
	return server{url: d.target.URL, api: d.api}, nil
}

// Probe implements sdk.Driver. The server is healthy if it answers a trivial query.
func (d *Driver) Probe(ctx context.Context, report func(sdk.Health) error) error {
	return d.probes.Probe(ctx, probeEvery, func(ctx context.Context) sdk.Health {
		s, err := d.configured()
		if err == nil {
			ctx, cancel := context.WithTimeout(ctx, probeTime)
			defer cancel()
			now := time.Now().Truncate(time.Millisecond)
			_, err = s.Evaluate(ctx, "vector(1)", evaluation.Range{
				Start: now, End: now, Step: time.Second, Lookback: time.Second,
			})
		}
		if err != nil {
			return sdk.Health{Reason: err.Error()}
		}
		return sdk.Health{Healthy: true}
	}, report)
}

// Query implements sdk.Metrics.
func (d *Driver) Query(ctx context.Context, q sdk.Query) (sdk.Result, error) {
	s, err := d.configured()
	if err != nil {
		return sdk.Result{}, err
	}
	return evaluation.Query(ctx, s, q)
}
