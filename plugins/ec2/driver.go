package ec2

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"sync"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/calls"
	"github.com/instarhq/instar/sdk/kit/keyed"
	"github.com/instarhq/instar/sdk/kit/statedir"
	"github.com/instarhq/instar/sdk/kit/watch"
)

const (
	version     = "0.1.0"
	stateFormat = 1
)

// Driver is the compute driver. Configure binds it to a target.
type Driver struct {
	calls     *calls.Group
	instances keyed.Mutex // serialises Create and Destroy of one id
	probes    watch.Health
	changes   watch.Instances

	mu     sync.Mutex
	target *target // replaced when the configuration changes
	unlock func() error
}

var (
	_ sdk.Compute         = (*Driver)(nil)
	_ sdk.WorkloadChecker = (*Driver)(nil)
)

// New returns a driver without a target.
func New() *Driver { return &Driver{calls: calls.New()} }

// Describe implements sdk.Driver.
func (*Driver) Describe(context.Context) (sdk.Description, error) {
	return sdk.Description{
		Name: "ec2", Version: version, Kind: sdk.KindCompute, Scope: sdk.ScopeCluster, Doc: doc,
		Capabilities: []sdk.Capability{sdk.CapLogs, sdk.CapUsage, sdk.CapCommand, sdk.CapSecrets, sdk.CapCheck},
		Target:       targetSchema, Workload: workloadSchema,
	}, nil
}

// Configure implements sdk.Driver. It does not call AWS.
func (d *Driver) Configure(ctx context.Context, req sdk.ConfigureRequest) (err error) {
	var config targetConfig
	if err := sdk.Decode(targetSchema, req.Config, &config); err != nil {
		return err
	}
	if err := config.check(); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.unlock == nil {
		if d.unlock, err = statedir.Lock(ctx, req.StateDir); err != nil {
			return err
		}
	}
	if err := statedir.CheckFormat(req.StateDir, stateFormat); err != nil {
		return err
	}
	if err := statedir.RaiseGeneration(req.StateDir, req.Cluster, req.Generation); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(req.StateDir, launchesDir), 0o700); err != nil {
		return err
	}
	if d.target != nil && d.target.cluster == req.Cluster && reflect.DeepEqual(d.target.config, config) {
		return nil
	}
	t, err := newTarget(ctx, req, config)
	if err != nil {
		return err
	}
	d.target = t
	d.probes.Changed()
	return nil
}

// Close releases the target for another process. Machines keep running.
func (d *Driver) Close(ctx context.Context) error {
	err := d.calls.Close(ctx)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.unlock != nil {
		err = errors.Join(err, d.unlock())
	}
	return err
}

func (d *Driver) current() *target {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.target
}

// call runs f with the configured target, and a context that also ends when the driver is closed.
func (d *Driver) call(ctx context.Context, f func(context.Context, *target) error) error {
	t := d.current()
	if t == nil {
		return sdk.Unavailable(time.Second, "the driver is not configured yet")
	}
	ctx, done, err := d.calls.Begin(ctx)
	if err != nil {
		return err
	}
	defer done()
	return f(ctx, t)
}

// change is like call, and also holds the lock of an instance.
func (d *Driver) change(ctx context.Context, id string, f func(context.Context, *target) error) error {
	return d.call(ctx, func(ctx context.Context, t *target) error {
		unlock, err := d.instances.Lock(ctx, id)
		if err != nil {
			return err
		}
		defer unlock()
		return f(ctx, t)
	})
}

// Probe implements sdk.Driver.
func (d *Driver) Probe(ctx context.Context, report func(sdk.Health) error) error {
	return d.call(ctx, func(ctx context.Context, t *target) error {
		look := func(ctx context.Context) sdk.Health { return d.current().health(ctx) }
		return d.probes.Probe(ctx, 2*t.config.PollEvery.Duration, look, report)
	})
}

// Resolve implements sdk.Compute.
func (d *Driver) Resolve(ctx context.Context, a sdk.Artifact) (sdk.Artifact, error) {
	err := d.call(ctx, func(ctx context.Context, t *target) error {
		found, err := t.findImage(ctx, a.Source, "")
		if err != nil {
			return err
		}
		if a.Digest = found.digest; a.Checksum != "" && a.Checksum != a.Digest {
			return sdk.InvalidConfig("artifact.checksum", "%s has the digest %s, not %s", a.Source, a.Digest, a.Checksum)
		}
		return nil
	})
	return a, err
}

// Fetch implements sdk.Compute. Images stay at AWS, so it only checks that the pinned one exists.
func (d *Driver) Fetch(ctx context.Context, a sdk.Artifact, _ func(sdk.FetchProgress)) error {
	return d.call(ctx, func(ctx context.Context, t *target) error {
		_, err := t.pinnedImage(ctx, a)
		return err
	})
}

// Prune implements sdk.Compute. It never removes an image.
func (d *Driver) Prune(ctx context.Context, _ []string) (int64, error) {
	return 0, d.call(ctx, func(_ context.Context, t *target) error {
		t.mu.Lock()
		clear(t.images)
		t.mu.Unlock()
		return statedir.PruneDestroyed(t.dir)
	})
}

// CheckWorkload implements sdk.WorkloadChecker.
func (d *Driver) CheckWorkload(ctx context.Context, spec sdk.InstanceSpec) error {
	return d.call(ctx, func(ctx context.Context, t *target) error {
		w, err := decodeWorkload(spec)
		if err == nil {
			_, err = t.newRequest(ctx, spec, w)
		}
		if sdk.CodeOf(err) == sdk.CodeUnsupported {
			return sdk.InvalidConfig("", "%w", err)
		}
		return err
	})
}

// Create implements sdk.Compute. It returns when EC2 has started the machine, which then still boots.
func (d *Driver) Create(ctx context.Context, spec sdk.InstanceSpec) (created sdk.Instance, err error) {
	err = d.change(ctx, spec.ID, func(ctx context.Context, t *target) (err error) {
		if created, err = t.create(ctx, spec); err == nil {
			d.changes.Changed(created)
		}
		return err
	})
	return created, err
}

// Destroy implements sdk.Compute. The machine itself enforces the grace period, which it got from Create.
func (d *Driver) Destroy(ctx context.Context, id string, _ time.Duration) error {
	return d.change(ctx, id, func(ctx context.Context, t *target) error {
		m, err := t.destroy(ctx, id)
		if err == nil && m != nil {
			last := m.labels()
			last.State = sdk.StateDestroyed
			d.changes.Changed(last)
		}
		return err
	})
}

// Inspect implements sdk.Compute.
func (d *Driver) Inspect(ctx context.Context, id string) (found sdk.Instance, err error) {
	err = d.call(ctx, func(ctx context.Context, t *target) error {
		m, err := t.find(ctx, id, 0)
		if err == nil {
			found = t.instance(ctx, m)
		}
		return err
	})
	return found, err
}

// List implements sdk.Compute.
func (d *Driver) List(ctx context.Context, cluster string) (all []sdk.Instance, err error) {
	err = d.call(ctx, func(ctx context.Context, t *target) error {
		from := t.inventory
		if cluster != t.cluster {
			from = newInventory(t.ec2, cluster, t.name)
		}
		machines, err := from.read(ctx, 0)
		all = t.instances(ctx, machines)
		return err
	})
	return all, err
}

// Watch implements sdk.Compute. Only the lease holder watches, so it also terminates duplicate machines.
func (d *Driver) Watch(ctx context.Context, event func(sdk.Instance) error) error {
	return d.call(ctx, func(ctx context.Context, t *target) error {
		return d.changes.Watch(ctx, t.config.PollEvery.Duration, func(ctx context.Context) ([]sdk.Instance, error) {
			t := d.current()
			machines, err := t.inventory.read(ctx, t.pause())
			if err != nil {
				return nil, err
			}
			t.warn("duplicates", t.terminateDuplicates(ctx, machines))
			return t.instances(ctx, machines), nil
		}, event)
	})
}

// Logs implements sdk.Compute. They come from the serial console.
func (d *Driver) Logs(ctx context.Context, id string, opts sdk.LogOptions, line func(sdk.LogLine) error) error {
	return d.call(ctx, func(ctx context.Context, t *target) error { return t.logs(ctx, id, opts, line) })
}
