// Package compute is the compute driver libvirt. An instance is a domain of QEMU, and everything that the driver knows
// about it is in the domain's metadata. docs/drivers/libvirt.md is the manual.
package compute

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/sdk"
)

// version is the driver's semantic version.
const version = "0.1.0"

// Driver is the compute driver. Configure binds it to a target.
type Driver struct {
	mu     sync.Mutex // held by Configure and Close
	target atomic.Pointer[target]
}

var (
	_ sdk.Compute         = (*Driver)(nil)
	_ sdk.ArtifactKeeper  = (*Driver)(nil)
	_ sdk.WorkloadChecker = (*Driver)(nil)
)

// New returns a driver without a target.
func New() *Driver { return &Driver{} }

// Describe implements sdk.Driver.
func (d *Driver) Describe(context.Context) (sdk.Description, error) {
	return sdk.Description{
		Name: "libvirt", Version: version, Kind: sdk.KindCompute, Scope: sdk.ScopeNode, Doc: doc,
		Capabilities: []sdk.Capability{sdk.CapLogs, sdk.CapUsage, sdk.CapArtifacts, sdk.CapCommand, sdk.CapSecrets, sdk.CapVolumes, sdk.CapCheck},
		Target:       targetSchema, Workload: workloadSchema,
	}, nil
}

// Configure implements sdk.Driver. It succeeds while libvirt is down.
func (d *Driver) Configure(ctx context.Context, req sdk.ConfigureRequest) error {
	var config targetConfig
	if err := sdk.Decode(targetSchema, req.Config, &config); err != nil {
		return err
	}
	if err := config.check(); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if old := d.target.Load(); old != nil {
		t, err := newTarget(old.session, req, config)
		if err != nil {
			return err
		}
		d.target.Store(t)
		t.probes.Changed()
		return nil
	}
	s, err := openSession(ctx, req.StateDir)
	if err != nil {
		return err
	}
	t, err := newTarget(s, req, config)
	if err == nil {
		err = t.images.Sweep()
	}
	if err != nil {
		return errors.Join(err, s.close(ctx))
	}
	d.target.Store(t)
	return nil
}

// Close releases the target for another process. The guests keep running.
func (d *Driver) Close(ctx context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	t := d.target.Load()
	if t == nil {
		return nil
	}
	if err := t.close(ctx); err != nil {
		return err
	}
	d.target.Store(nil)
	return nil
}

// begin returns the configured target, and a context that also ends when the target is closed.
func (d *Driver) begin(ctx context.Context) (*target, context.Context, func(), error) {
	t := d.target.Load()
	if t == nil {
		return nil, nil, nil, sdk.Unavailable(time.Second, "the driver is not configured yet")
	}
	ctx, done, err := t.calls.Begin(ctx)
	return t, ctx, done, err
}

// Probe implements sdk.Driver.
func (d *Driver) Probe(ctx context.Context, report func(sdk.Health) error) error {
	t, ctx, done, err := d.begin(ctx)
	if err != nil {
		return err
	}
	defer done()
	return t.probes.Probe(ctx, healthEvery, func(ctx context.Context) sdk.Health { return d.target.Load().health(ctx) }, report)
}

// Resolve implements sdk.Compute.
func (d *Driver) Resolve(ctx context.Context, a sdk.Artifact) (sdk.Artifact, error) {
	t, ctx, done, err := d.begin(ctx)
	if err != nil {
		return a, err
	}
	defer done()
	return t.images.Resolve(ctx, a)
}

// Fetch implements sdk.Compute.
func (d *Driver) Fetch(ctx context.Context, a sdk.Artifact, progress func(sdk.FetchProgress)) error {
	t, ctx, done, err := d.begin(ctx)
	if err != nil {
		return err
	}
	defer done()
	return t.images.Fetch(ctx, a, progress)
}

// ExportArtifact implements sdk.ArtifactKeeper.
func (d *Driver) ExportArtifact(ctx context.Context, digest string, w io.Writer) error {
	t, _, done, err := d.begin(ctx)
	if err != nil {
		return err
	}
	defer done()
	return t.images.Export(digest, w)
}

// ImportArtifact implements sdk.ArtifactKeeper.
func (d *Driver) ImportArtifact(ctx context.Context, digest string, r io.Reader) error {
	t, ctx, done, err := d.begin(ctx)
	if err != nil {
		return err
	}
	defer done()
	return t.images.Import(ctx, digest, r)
}

// Prune implements sdk.Compute.
func (d *Driver) Prune(ctx context.Context, keep []string) (int64, error) {
	t, ctx, done, err := d.begin(ctx)
	if err != nil {
		return 0, err
	}
	defer done()
	return t.prune(ctx, keep)
}

// CheckWorkload implements sdk.WorkloadChecker.
func (d *Driver) CheckWorkload(ctx context.Context, spec sdk.InstanceSpec) error {
	t, _, done, err := d.begin(ctx)
	if err != nil {
		return err
	}
	defer done()
	spec.ID = spec.Service // for placeholders
	_, err = t.newPlan(spec)
	return err
}

// Create implements sdk.Compute.
func (d *Driver) Create(ctx context.Context, spec sdk.InstanceSpec) (sdk.Instance, error) {
	t, ctx, done, err := d.begin(ctx)
	if err != nil {
		return sdk.Instance{}, err
	}
	defer done()
	return t.create(ctx, spec)
}

// Destroy implements sdk.Compute.
func (d *Driver) Destroy(ctx context.Context, id string, grace time.Duration) error {
	t, ctx, done, err := d.begin(ctx)
	if err != nil {
		return err
	}
	defer done()
	return t.destroy(ctx, id, grace)
}

// Inspect implements sdk.Compute.
func (d *Driver) Inspect(ctx context.Context, id string) (sdk.Instance, error) {
	t, ctx, done, err := d.begin(ctx)
	if err != nil {
		return sdk.Instance{}, err
	}
	defer done()
	return t.inspect(ctx, id)
}

// List implements sdk.Compute.
func (d *Driver) List(ctx context.Context, cluster string) ([]sdk.Instance, error) {
	t, ctx, done, err := d.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	return t.list(ctx, cluster)
}

// Watch implements sdk.Compute.
func (d *Driver) Watch(ctx context.Context, event func(sdk.Instance) error) error {
	t, ctx, done, err := d.begin(ctx)
	if err != nil {
		return err
	}
	defer done()
	var p poller
	return t.watchers.Watch(ctx, pollEvery, func(ctx context.Context) ([]sdk.Instance, error) { return p.list(ctx, d.target.Load()) }, event)
}

// Logs implements sdk.Compute.
func (d *Driver) Logs(ctx context.Context, id string, opts sdk.LogOptions, line func(sdk.LogLine) error) error {
	t, ctx, done, err := d.begin(ctx)
	if err != nil {
		return err
	}
	defer done()
	return t.logs(ctx, id, opts, line)
}

// Usage implements sdk.Compute.
func (d *Driver) Usage(ctx context.Context, interval time.Duration, report func([]sdk.Usage) error) error {
	_, ctx, done, err := d.begin(ctx)
	if err != nil {
		return err
	}
	defer done()
	return reportUsage(ctx, d.target.Load, interval, report)
}
