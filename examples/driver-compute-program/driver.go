package main

import (
	"context"
	"sync"
	"time"

	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/statedir"
	"github.com/instarhq/instar/sdk/kit/watch"
)

// watchEvery is the interval at which the driver checks instances for exits. Nothing reports them.
const watchEvery = 250 * time.Millisecond

// driver serves one target. It keeps no instances in memory: see store.
type driver struct {
	health    watch.Health
	instances watch.Instances

	mu     sync.Mutex // held by Configure, Create, Fetch and Prune, for short times only
	store  store
	unlock func() error // unlocks the state directory; nil: not locked
}

var _ sdk.Compute = (*driver)(nil)

// targetSchema describes the block in the configuration of instard.
var targetSchema = sdk.Schema{
	{Name: "address", Type: cty.String, Default: cty.StringVal("127.0.0.1"), Doc: "Address of the instances."},
}

// workloadSchema describes the compute block of a service.
var workloadSchema = sdk.Schema{
	{Name: "args", Type: cty.List(cty.String), Doc: "Arguments of the program. Placeholders are replaced."},
}

// Describe works without a configuration, because instard also calls it in a process without a target.
func (d *driver) Describe(context.Context) (sdk.Description, error) {
	return sdk.Description{
		Name: "program", Version: version, Kind: sdk.KindCompute, Scope: sdk.ScopeNode,
		Doc: "Each instance is a local program, identified by its SHA-256. It runs as the user of the driver. " +
			"Its output is in a file in its directory. Resource limits are errors, because the driver cannot enforce them.",
		Target: targetSchema, Workload: workloadSchema,
		// No capabilities. A good next step is to add logs and usage.
	}, nil
}

// Configure sets the target of the process. instard calls it again when the configuration changes.
func (d *driver) Configure(ctx context.Context, req sdk.ConfigureRequest) error {
	var config struct {
		Address string `json:"address"`
	}
	if err := sdk.Decode(targetSchema, req.Config, &config); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.unlock == nil {
		var err error
		d.unlock, err = statedir.Lock(ctx, req.StateDir)
		if err != nil {
			return err
		}
	}
	if err := statedir.CheckFormat(req.StateDir, format); err != nil {
		return err
	}
	if err := statedir.RaiseGeneration(req.StateDir, req.Cluster, req.Generation); err != nil {
		return err
	}
	st := store{dir: req.StateDir, address: config.Address}
	if err := st.open(); err != nil {
		return err
	}
	d.store = st
	return nil
}

// configured returns the store with the latest configuration.
func (d *driver) configured() (store, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.store, d.store.ready()
}

// Probe always reports a healthy target. If your backend can fail, check it here every few seconds.
func (d *driver) Probe(ctx context.Context, report func(sdk.Health) error) error {
	return d.health.Probe(ctx, 0, func(context.Context) sdk.Health { return sdk.Health{Healthy: true} }, report)
}

// Watch sends the current state of all instances, and then every change: those by Create and Destroy immediately,
// others after the next check.
func (d *driver) Watch(ctx context.Context, event func(sdk.Instance) error) error {
	return d.instances.Watch(ctx, watchEvery, d.present, event)
}

// Logs is not supported; Describe does not list the capability.
func (d *driver) Logs(context.Context, string, sdk.LogOptions, func(sdk.LogLine) error) error {
	return sdk.Unsupported("this driver does not read logs back yet")
}

// Usage is not supported; Describe does not list the capability.
func (d *driver) Usage(context.Context, time.Duration, func([]sdk.Usage) error) error {
	return sdk.Unsupported("this driver does not measure usage yet")
}
