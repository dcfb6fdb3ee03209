package ec2

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/shell"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

const (
	version     = "0.1.0"
	stateFormat = 1
)

// Driver is the compute driver. Configure binds it to a target.
type Driver struct{ shell.Compute[*target] }

var (
	_ sdk.Compute         = (*Driver)(nil)
	_ sdk.WorkloadChecker = (*target)(nil)
)

// New returns a driver without a target.
func New() *Driver { return &Driver{} }

// Describe implements sdk.Driver.
func (*Driver) Describe(context.Context) (sdk.Description, error) {
	return sdk.Description{
		Name: "ec2", Version: version, Kind: sdk.KindCompute, Scope: sdk.ScopeCluster, Doc: doc,
		Capabilities: []sdk.Capability{
			sdk.CapLogs, sdk.CapUsage, sdk.CapCommand, sdk.CapSecrets, sdk.CapCheck, sdk.CapObstacles,
		},
		Target: targetSchema, Workload: workloadSchema,
	}, nil
}

// CheckTarget implements sdk.TargetChecker.
func (*Driver) CheckTarget(_ context.Context, config json.RawMessage) error {
	var c targetConfig
	if err := sdk.Decode(targetSchema, config, &c); err != nil {
		return err
	}
	return c.check()
}

// Configure implements sdk.Driver. It does not call AWS.
func (d *Driver) Configure(ctx context.Context, req sdk.ConfigureRequest) error {
	var config targetConfig
	if err := sdk.Decode(targetSchema, req.Config, &config); err != nil {
		return err
	}
	if err := config.check(); err != nil {
		return err
	}
	return d.Bind(ctx, req, stateFormat, func(s *shell.Session[*target]) (*target, error) {
		if err := os.MkdirAll(filepath.Join(s.StateDir, launchesDir), 0o700); err != nil {
			return nil, err
		}
		if t := s.Current(); t != nil && t.cluster == req.Cluster && reflect.DeepEqual(t.config, config) {
			return t, nil
		}
		return newTarget(ctx, s, req, config)
	})
}

// Probe implements shell.Target.
func (t *target) Probe(ctx context.Context, report func(sdk.Health) error) error {
	look := func(ctx context.Context) sdk.Health { return t.Current().health(ctx) }
	return t.Probes.Probe(ctx, 2*t.config.PollEvery.Duration, look, report)
}

// Resolve implements shell.Target.
func (t *target) Resolve(ctx context.Context, a sdk.Artifact) (sdk.Artifact, error) {
	found, err := t.findImage(ctx, a.Source, "")
	if err != nil {
		return a, err
	}
	a.Digest = found.digest
	if a.Checksum != "" && a.Checksum != a.Digest {
		return a, sdk.InvalidConfig("artifact.checksum", "%s has the digest %s, not %s", a.Source, a.Digest, a.Checksum)
	}
	return a, nil
}

// Fetch implements shell.Target. Images stay at AWS, so it only checks that the pinned one exists.
func (t *target) Fetch(ctx context.Context, a sdk.Artifact, _ func(sdk.FetchProgress)) error {
	_, err := t.pinnedImage(ctx, a)
	return err
}

// Prune implements shell.Target. It never removes an image.
func (t *target) Prune(context.Context, []string) (int64, error) {
	t.mu.Lock()
	clear(t.images)
	t.mu.Unlock()
	return 0, statedir.PruneDestroyed(t.StateDir)
}

// CheckWorkload implements sdk.WorkloadChecker.
func (t *target) CheckWorkload(ctx context.Context, spec sdk.InstanceSpec) error {
	w, err := decodeWorkload(spec)
	if err == nil && spec.Overlaps && len(w.Volumes) > 0 {
		return sdk.InvalidConfig("volumes", `only one machine can have them: set count = 1 and strategy = "recreate"`)
	}
	if err == nil {
		_, err = t.newRequest(ctx, spec, w)
	}
	if sdk.CodeOf(err) == sdk.CodeUnsupported {
		return sdk.InvalidConfig("", "%w", err)
	}
	return err
}

// FindObstacle implements sdk.ObstacleFinder. It looks for the pinned image, which can be deregistered or disabled.
func (t *target) FindObstacle(ctx context.Context, spec sdk.InstanceSpec) (string, error) {
	_, err := t.findImage(ctx, spec.Artifact.Source, spec.Artifact.Digest)
	code := sdk.CodeOf(err)
	if code != sdk.CodeNotFound && code != sdk.CodeInvalidConfig {
		return "", err
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.images, spec.Artifact.Digest)
	return err.Error(), nil
}

// Create implements shell.Target. It returns when EC2 has started the machine, which then still boots.
func (t *target) Create(ctx context.Context, spec sdk.InstanceSpec) (sdk.Instance, error) {
	unlock, err := t.IDs.Lock(ctx, spec.ID)
	if err != nil {
		return sdk.Instance{}, err
	}
	defer unlock()
	created, err := t.create(ctx, spec)
	if err == nil {
		t.Watchers.Changed(created)
	}
	return created, err
}

// Destroy implements shell.Target. The machine itself enforces the grace period, which it got from Create.
func (t *target) Destroy(ctx context.Context, id string, _ time.Duration) error {
	unlock, err := t.IDs.Lock(ctx, id)
	if err != nil {
		return err
	}
	defer unlock()
	m, err := t.destroy(ctx, id)
	if err == nil && m != nil {
		last := m.labels()
		last.State = sdk.StateDestroyed
		t.Watchers.Changed(last)
	}
	return err
}

// Inspect implements shell.Target.
func (t *target) Inspect(ctx context.Context, id string) (sdk.Instance, error) {
	m, err := t.find(ctx, id, 0)
	if err != nil {
		return sdk.Instance{}, err
	}
	return t.instance(ctx, m), nil
}

// List implements shell.Target.
func (t *target) List(ctx context.Context, cluster string) ([]sdk.Instance, error) {
	from := t.inventory
	if cluster != t.cluster {
		from = newInventory(t.ec2, cluster, t.name)
	}
	machines, err := from.read(ctx, 0)
	return t.instances(ctx, machines), err
}

// Watch implements shell.Target. Only the lease holder watches, so it also terminates duplicate machines.
func (t *target) Watch(ctx context.Context, event func(sdk.Instance) error) error {
	return t.Watchers.Watch(ctx, t.config.PollEvery.Duration, func(ctx context.Context) ([]sdk.Instance, error) {
		t := t.Current()
		machines, err := t.inventory.read(ctx, t.pause())
		if err != nil {
			return nil, err
		}
		t.warn("duplicates", t.terminateDuplicates(ctx, machines))
		return t.instances(ctx, machines), nil
	}, event)
}
