package process

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/plugins/compute/process/artifact"
	"github.com/instarhq/instar/plugins/compute/process/cgroup"
	"github.com/instarhq/instar/plugins/compute/process/collector"
	"github.com/instarhq/instar/plugins/compute/process/logfile"
	"github.com/instarhq/instar/plugins/compute/process/port"
	"github.com/instarhq/instar/plugins/compute/process/procfs"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/inmemory"
	"github.com/instarhq/instar/sdk/kit/shell"
	"github.com/instarhq/instar/sdk/serve"
)

// target is a configured target with its state directory and its instances. The events of its Watchers have no state,
// which is read when they are delivered.
type target struct {
	*shell.Session[*target]
	name   string
	dir    string // StateDir without symbolic links
	logger hclog.Logger

	store   *artifact.Store
	ports   *port.Pool
	users   *users
	groups  *cgroup.Root
	logs    *logfile.Logs
	output  *collector.Collector
	view    viewSupport
	secrets *inmemory.Folder // nil if the machine has no file system in memory

	terminals terminals

	inUse    sync.RWMutex // read-locked while a tree is used, locked while unused trees are removed
	programs programs

	waiters      sync.WaitGroup     // goroutines that wait for processes, and watchEtc
	stopWatching context.CancelFunc // ends watchEtc; nil: it does not run

	mu        sync.RWMutex
	config    targetConfig
	instances map[string]*instance
}

// openTarget restores the instances of an earlier process.
func openTarget(
	ctx context.Context, s *shell.Session[*target], req sdk.ConfigureRequest, cfg targetConfig,
) (_ *target, err error) {
	if err := procfs.Check(); err != nil {
		return nil, err
	}
	dir, err := filepath.EvalSymlinks(req.StateDir)
	if err != nil {
		return nil, fmt.Errorf("state directory: %w", err)
	}
	dir, err = filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	t := &target{
		Session: s, name: req.Target, dir: dir, logger: serve.Logger("process"),
		users: &users{owners: map[int]string{}}, programs: programs{seen: map[string]programSeen{}},
		instances: map[string]*instance{},
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, t.Calls.Close(ctx), t.Release(ctx))
		}
	}()
	if err := t.makeFolders(); err != nil {
		return nil, durable.Explain(err, dir)
	}
	t.logs, err = logfile.New()
	if err != nil {
		return nil, err
	}
	t.output = collector.New(dir, t.logger)
	t.store, err = artifact.Open(filepath.Join(dir, "artifacts"), cfg.limits())
	if err != nil {
		return nil, err
	}
	t.ports = port.NewPool()
	t.groups = cgroup.Open(t.groupName(req.Target))
	t.view = probeView()
	t.secrets, err = inmemory.Open(dir)
	if err != nil {
		t.logger.Warn("secret files of instances are stored in the state directory", "error", err)
		t.secrets = nil
	}
	t.reconfigure(cfg)
	if err := t.users.loadKept(filepath.Join(dir, keptUsersFile)); err != nil {
		t.logger.Warn("cannot read the users of services; they get those that follow from their names", "error", err)
	}
	if err := t.restoreInstances(req.Cluster); err != nil {
		return t, err
	}
	if t.view.isAvailable() {
		watching, stop := context.WithCancel(context.WithoutCancel(ctx))
		t.stopWatching = stop
		t.waiters.Go(func() { t.watchEtc(watching) })
	}
	return t, nil
}

func (c targetConfig) limits() artifact.Limits {
	return artifact.Limits{Bytes: c.MaxBytes, Entries: c.MaxEntries, Sources: c.Sources}
}

// makeFolders creates the directories in the state directory.
func (t *target) makeFolders() error {
	// Instances can enter the directory, but not list it.
	folder := filepath.Join(t.dir, "instances")
	return errors.Join(os.MkdirAll(folder, 0o711), os.Chmod(folder, 0o711))
}

// groupName returns the name of the target's control group. It is unique for each state directory on the machine.
func (t *target) groupName(target string) string {
	sum := sha256.Sum256([]byte(t.dir))
	return target + "-" + hex.EncodeToString(sum[:4])
}

// reconfigure applies a configuration to later calls.
func (t *target) reconfigure(cfg targetConfig) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.config = cfg
	// A random start avoids recently released numbers, and the users of other targets on this machine.
	t.ports.SetRange(cfg.PortRange.Range, rand.Int())
	t.users.setRange(cfg.UIDRange, rand.Int())
	t.store.SetLimits(cfg.limits())
}

func (t *target) settings() targetConfig {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.config
}

// Inspect implements shell.Target.
func (t *target) Inspect(_ context.Context, id string) (sdk.Instance, error) {
	i, err := t.find(id)
	if err != nil {
		return sdk.Instance{}, err
	}
	seen, err := newInspector(t).read(i)
	if seen.State == sdk.StateRunning && i.group.Exists() {
		seen.Cgroup = filepath.Dir(i.group.ProcsFile())
	}
	return seen, err
}

// List implements shell.Target.
func (t *target) List(_ context.Context, cluster string) ([]sdk.Instance, error) {
	look := newInspector(t)
	var found []sdk.Instance
	var failed []error
	for _, i := range t.all() {
		if i.rec.Cluster != cluster {
			continue
		}
		seen, err := look.read(i)
		if err != nil {
			failed = append(failed, fmt.Errorf("instance %s: %w", i.rec.ID, err))
			continue
		}
		found = append(found, seen)
	}
	// An incomplete list would look as if instances were lost.
	if err := errors.Join(failed...); err != nil {
		return nil, err
	}
	return found, nil
}

// find returns an instance, or NotFound.
func (t *target) find(id string) (*instance, error) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if i := t.instances[id]; i != nil {
		return i, nil
	}
	return nil, sdk.NotFound("no instance named %q", id)
}

// all returns the instances, sorted by id.
func (t *target) all() []*instance {
	t.mu.RLock()
	defer t.mu.RUnlock()
	list := make([]*instance, 0, len(t.instances))
	for _, i := range t.instances {
		list = append(list, i)
	}
	slices.SortFunc(list, func(a, b *instance) int { return cmp.Compare(a.rec.ID, b.rec.ID) })
	return list
}

func (t *target) add(i *instance) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.instances[i.rec.ID] = i
}

func (t *target) dropInstance(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.instances, id)
}

func (t *target) instanceDir(id string) string { return filepath.Join(t.dir, "instances", id) }

// Release implements shell.Releaser.
func (t *target) Release(ctx context.Context) error {
	var errs []error
	running := false
	for _, i := range t.all() {
		_, exit := i.status()
		running = running || exit == nil
		errs = append(errs, i.detach())
	}
	if t.stopWatching != nil {
		t.stopWatching()
	}
	t.waiters.Wait()
	if t.ports != nil {
		t.ports.Close()
	}
	if t.groups != nil {
		t.groups.Close()
	}
	if t.logs != nil {
		errs = append(errs, t.logs.Close())
	}
	if t.output != nil {
		errs = append(errs, t.output.Close(ctx, running))
	}
	return errors.Join(errs...)
}
