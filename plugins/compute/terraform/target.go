package terraform

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/shell"
	"github.com/instarhq/instar/sdk/kit/statedir"
	"github.com/instarhq/instar/sdk/serve"
)

// format is the version of the state directory:
//
//	modules/DIGEST/      pinned modules
//	plugins/             providers, shared by all instances
//	pinning/             providers for Resolve, see get
//	instances/ID/        see the names in job.go
//	identity             names this directory for the lease
//	key                  encrypts the states, unless there is a key_file or a backend
const format = 1

// target is a configured target.
type target struct {
	*shell.Session[*target]
	log     hclog.Logger
	local   string     // identifies the state directory
	fetch   sync.Mutex // terraform's cache of providers has one writer
	backend sync.Mutex // held while the backend is read

	retrying atomic.Bool // see retryBackend

	mu        sync.Mutex
	config    targetConfig
	key       string
	cluster   string
	instances map[string]*instance
	// backendDown is the error of the last read of the backend, if it did not answer.
	backendDown error
}

func openTarget(s *shell.Session[*target], req sdk.ConfigureRequest, config targetConfig) (*target, error) {
	t := &target{Session: s, log: serve.Logger("terraform"), instances: map[string]*instance{}}
	for _, name := range []string{"modules", "plugins", "pinning", "instances"} {
		if err := os.MkdirAll(filepath.Join(t.StateDir, name), 0o700); err != nil {
			return nil, err
		}
	}
	if err := t.configure(req, config); err != nil {
		return nil, err
	}
	local, err := identifyLocal(t.StateDir, req.Node)
	if err != nil {
		return nil, err
	}
	t.local = local
	if err := t.load(); err != nil {
		return nil, err
	}
	t.Calls.Go(t.lookForDrift)
	return t, nil
}

// configure applies a configuration. Jobs that run keep the previous one.
func (t *target) configure(req sdk.ConfigureRequest, config targetConfig) error {
	// also with a backend: instances from before may have their states here
	key, err := readKey(config.KeyFile, t.StateDir)
	if err != nil {
		return sdk.InvalidConfig("key_file", "%w", err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.config, t.key, t.cluster = config, key, req.Cluster
	return nil
}

// load reads the instances, and removes what an interrupted Create has left.
func (t *target) load() error {
	entries, err := os.ReadDir(filepath.Join(t.StateDir, "instances"))
	if err != nil {
		return err
	}
	for _, e := range entries {
		dir := filepath.Join(t.StateDir, "instances", e.Name())
		if !statedir.IsID(e.Name()) {
			if err := durable.RemoveTree(dir); err != nil {
				return err
			}
			continue
		}
		i, err := readInstance(dir)
		if errors.Is(err, fs.ErrNotExist) || errors.As(err, new(*json.SyntaxError)) {
			return t.adviseOnDamage(dir, err)
		}
		if err != nil {
			return err
		}
		t.instances[i.record.Spec.ID] = i
		if err := t.resume(i); err != nil {
			return err
		}
	}
	return nil
}

// adviseOnDamage names the way out for an instance whose records cannot be read. The driver does not take that way by
// itself, because the folder may have the only state of resources that exist.
func (t *target) adviseOnDamage(dir string, cause error) error {
	quote := func(path string) string { return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'" }
	aside := filepath.Join(t.StateDir, filepath.Base(dir)+".damaged")
	return fmt.Errorf("%w; run `mv %s %s` on this node. With a backend, the driver finds the instance there again. "+
		"Without one, a new instance replaces it, and you must remove its resources at their provider",
		cause, quote(dir), quote(aside))
}

// job returns a job for an instance with the current configuration. Its state stays where it was when it was created.
func (t *target) job(i *instance, destroy bool) (job, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	binary, err := t.config.binary()
	j := job{
		Dir: i.dir, Destroy: destroy, Binary: binary, Env: t.config.Env,
		Plugins: filepath.Join(t.StateDir, "plugins"), Backend: t.config.Backend,
	}
	if i.hasLocalState() {
		j.Key, j.Backend = t.key, nil
	}
	return j, err
}

// Inspect implements shell.Target.
func (t *target) Inspect(ctx context.Context, id string) (sdk.Instance, error) {
	i, err := t.findAnywhere(ctx, id)
	if err != nil {
		return sdk.Instance{}, err
	}
	if i == nil {
		return sdk.Instance{}, sdk.NotFound("no instance named %q", id)
	}
	return i.view(), nil
}

// List implements shell.Target.
func (t *target) List(ctx context.Context, cluster string) ([]sdk.Instance, error) {
	if err := t.adopt(ctx); err != nil {
		return nil, err
	}
	return t.views(cluster), nil
}

// Watch implements shell.Target.
func (t *target) Watch(ctx context.Context, event func(sdk.Instance) error) error {
	return t.Watchers.Watch(ctx, 0, func(ctx context.Context) ([]sdk.Instance, error) {
		err := t.adopt(ctx)
		return t.views(t.clusterID()), err
	}, event)
}

// Usage is not supported, because providers do not report it.
func (t *target) Usage(context.Context, time.Duration, func([]sdk.Usage) error) error {
	return sdk.Unsupported("terraform does not know how much its resources use")
}

// Probe implements shell.Target.
func (t *target) Probe(ctx context.Context, report func(sdk.Health) error) error {
	return t.Probes.Probe(ctx, healthEvery, t.health, report)
}

// health reports whether terraform is there, and whether the backend of the states answers.
func (t *target) health(context.Context) sdk.Health {
	t.mu.Lock()
	defer t.mu.Unlock()
	binary, err := t.config.binary()
	if err != nil {
		return sdk.Health{Reason: err.Error()}
	}
	if t.backendDown != nil {
		t.retryBackend()
		return sdk.Health{Reason: t.backendDown.Error()}
	}
	identity, former := t.identity()
	const unlimited = "only the module can enforce limits; it gets them in var.instar.resources"
	// A module may create its instances anywhere, so they do not reach this node's listeners.
	return sdk.Health{Healthy: true, Attributes: map[string]string{
		"binary": binary, sdk.NodeAddress: sdk.NoNodeAddress, sdk.UnlimitedCPU: unlimited, sdk.UnlimitedMemory: unlimited,
		sdk.Identity: identity, sdk.FormerIdentity: former,
	}}
}

const healthEvery = 30 * time.Second
