package instar

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/plugins/metrics/evaluation"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/statedir"
	"github.com/instarhq/instar/sdk/kit/watch"
	"github.com/instarhq/instar/sdk/serve"
)

const (
	format      = 1 // of the state directory
	probeEvery  = 5 * time.Second
	description = "Stores the nodes' samples in its own database and answers PromQL. No other program is needed."
)

var (
	_ sdk.MetricsWriter = (*Driver)(nil)
	_ sdk.Metrics       = (*Driver)(nil)
	_ serve.Closer      = (*Driver)(nil)
)

// Driver answers queries from a database in the target's state directory.
type Driver struct {
	logger hclog.Logger
	now    func() time.Time
	probes watch.Health

	mu       sync.Mutex // held during Configure
	dir      string
	unlock   func() error
	database *database // nil until configured
}

// New makes the driver.
func New() *Driver { return &Driver{logger: serve.Logger("metrics"), now: time.Now} }

// Describe implements sdk.Driver.
func (d *Driver) Describe(context.Context) (sdk.Description, error) {
	return sdk.Description{
		Name: "instar", Version: "0.1.0", Kind: sdk.KindMetrics, Scope: sdk.ScopeNode, Doc: description,
		Capabilities: []sdk.Capability{sdk.CapWrite}, Target: targetSchema,
	}, nil
}

var targetSchema = sdk.Schema{
	{
		Name: "retention", Type: cty.String, Default: cty.StringVal("15d"),
		Doc: "How long samples are kept (examples: 12h, 30d).",
	},
	{
		Name: "max_size", Type: cty.String, Default: cty.StringVal("4Gi"),
		Doc: "Disk space for samples (examples: 500Mi, 10Gi). The oldest samples are deleted first.",
	},
	{
		Name: "max_series", Type: cty.Number, Default: cty.NumberIntVal(250_000),
		Doc: "Maximum number of series with samples within two hours. Each takes about 4 KiB of memory. Further " +
			"series are refused.",
	},
}

// CheckTarget implements sdk.TargetChecker.
func (*Driver) CheckTarget(_ context.Context, config json.RawMessage) error {
	_, err := decodeLimits(config)
	return err
}

// Configure implements sdk.Driver.
func (d *Driver) Configure(ctx context.Context, req sdk.ConfigureRequest) error {
	limits, err := decodeLimits(req.Config)
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case req.StateDir == "":
		return sdk.InvalidConfig("state_dir", "the database needs a directory")
	case d.dir != "" && d.dir != req.StateDir:
		return sdk.Conflict("this process keeps its samples in %s and cannot be configured for %s", d.dir, req.StateDir)
	case d.database != nil:
		d.database.limits.Store(&limits)
		return nil
	}
	if d.unlock == nil {
		d.unlock, err = statedir.Lock(ctx, req.StateDir)
		if err != nil {
			return err
		}
	}
	if err := statedir.CheckFormat(req.StateDir, format); err != nil {
		return err
	}
	d.dir, d.database = req.StateDir, open(req.StateDir, limits, d.now, d.logger)
	return nil
}

// Close closes the database. Samples also survive a killed process.
func (d *Driver) Close(context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.database == nil {
		return nil
	}
	return d.database.close()
}

func (d *Driver) configured() (*database, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.database == nil {
		return nil, sdk.Unavailable(time.Second, "the driver is not configured yet")
	}
	return d.database, nil
}

// Probe implements sdk.Driver.
func (d *Driver) Probe(ctx context.Context, report func(sdk.Health) error) error {
	return d.probes.Probe(ctx, probeEvery, func(context.Context) sdk.Health {
		db, err := d.configured()
		if err == nil {
			err = db.checkWritable()
		}
		if err != nil {
			return sdk.Health{Reason: err.Error()}
		}
		return sdk.Health{Healthy: true}
	}, report)
}

// Query implements sdk.Metrics.
func (d *Driver) Query(ctx context.Context, q sdk.Query) (sdk.Result, error) {
	db, err := d.configured()
	if err != nil {
		return sdk.Result{}, err
	}
	return evaluation.Query(ctx, db, q)
}

// Write implements sdk.MetricsWriter.
func (d *Driver) Write(ctx context.Context, series []sdk.Series) error {
	db, err := d.configured()
	if err != nil {
		return err
	}
	err = db.write(ctx, series)
	if sdk.CodeOf(err) == sdk.CodeUnavailable {
		d.probes.Changed()
	}
	return err
}
