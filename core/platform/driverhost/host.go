package driverhost

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// Config configures a Host.
type Config struct {
	PluginDirs []string // searched in this order; the first binary with a name counts
	StateDir   string   // private; created with mode 0700
	LockFile   string   // has the SHA-256 of every accepted binary
	AutoLock   bool     // accept new binaries instead of refusing them (-dev)
	Cluster    string   // the cluster's id
	Node       string
	Generation uint64   // of the cluster
	Observer   Observer // nil: calls are not counted
	Logger     hclog.Logger

	// Pins take precedence over PluginDirs and LockFile. Settings has their binaries.
	Pins     []nodesettings.Pin
	Settings nodesettings.Dir
	// TrustedDir has binaries that need no entry in the lock file; empty: none.
	TrustedDir string
	// Outbound identifies the proxy and the CAs that new processes inherit. A process that was launched with others is
	// replaced; empty: it stays.
	Outbound string
	// Published returns the drivers of all nodes; nil: none.
	Published func() []core.Driver `json:"-"`

	timing timing // for tests; zero: defaultTiming
}

// TargetConfig is a configured target.
type TargetConfig struct {
	Kind   core.DriverKind
	Driver string
	Name   string
	Config json.RawMessage // for the driver's target schema
}

// Host manages the targets of a node. New returns one.
type Host struct {
	cfg     Config
	log     hclog.Logger
	timing  timing
	starts  startPatience
	lock    *lockfile.File
	images  *images
	sockets string   // directory for sockets, with a short path
	guard   *os.File // locks the state directory: only one Host can manage the processes

	ctx    context.Context // ends at Close
	cancel context.CancelFunc
	group  sync.WaitGroup

	mu      sync.Mutex
	closed  bool
	targets map[targetKey]*target
	drivers []core.Driver // result of the last Discover
	changed chan struct{}
}

// New returns a Host. Open starts the first process.
func New(cfg Config) (*Host, error) {
	if cfg.timing == (timing{}) {
		cfg.timing = defaultTiming
	}
	var err error
	cfg.StateDir, err = filepath.Abs(cfg.StateDir)
	if err != nil {
		return nil, fmt.Errorf("state directory of the drivers: %w", err)
	}
	if err := makePrivate(cfg.StateDir); err != nil {
		return nil, fmt.Errorf("state directory of the drivers: %w", err)
	}
	guard, err := acquireGuard(cfg.StateDir)
	if err != nil {
		return nil, err
	}
	sockets, err := socketDir(cfg.StateDir)
	if err != nil {
		_ = lockfile.Release(guard) // nothing was written
		return nil, err
	}
	h := &Host{
		cfg: cfg, log: cfg.Logger.Named("drivers"), timing: cfg.timing, lock: lockfile.Open(cfg.LockFile),
		images:  newImages(),
		sockets: sockets, guard: guard,
		targets: map[targetKey]*target{}, changed: make(chan struct{}, 1),
	}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	return h, nil
}

// Open adds a target, and returns the error of the first attempt to start it. The target exists and is supervised in
// any case. For an existing target, Open changes the configuration.
func (h *Host) Open(ctx context.Context, cfg TargetConfig) error {
	if err := checkTarget(cfg); err != nil {
		return err
	}
	t, err := h.target(cfg)
	if err != nil {
		return err
	}
	select {
	case err := <-t.configured(cfg.Config):
		return err
	case <-ctx.Done():
		return fmt.Errorf("%s does not come up: %w", t.key, ctx.Err())
	}
}

func checkTarget(cfg TargetConfig) error {
	if !slices.Contains(kinds, cfg.Kind) {
		return core.Errorf(core.CodeInvalid, "target %q: %q is not a kind of driver (examples: compute, traffic, metrics)",
			cfg.Name, cfg.Kind)
	}
	if err := core.CheckName("driver", cfg.Driver); err != nil {
		return err
	}
	return core.CheckName("target", cfg.Name)
}

// target returns a target. A new one is added, and its supervision starts.
func (h *Host) target(cfg TargetConfig) (*target, error) {
	key := targetKey{cfg.Kind, cfg.Driver, cfg.Name}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return nil, core.Errorf(core.CodeUnavailable, "%s: the daemon is shutting down", key)
	}
	if t, ok := h.targets[key]; ok {
		return t, nil
	}
	t, err := newTarget(h, key)
	if err != nil {
		return nil, err
	}
	h.targets[key] = t
	h.group.Go(func() { t.supervise(h.ctx) })
	return t, nil
}

// Compute returns the client of a compute target. An empty target means the driver's first one by name.
func (h *Host) Compute(driver, target string) (sdk.Compute, error) {
	t, err := h.find(core.DriverCompute, driver, target)
	if err != nil {
		return nil, err
	}
	return &computeClient{driverClient{t}}, nil
}

// Traffic returns the client of a traffic target. An empty target means the driver's first one by name.
func (h *Host) Traffic(driver, target string) (sdk.Traffic, error) {
	t, err := h.find(core.DriverTraffic, driver, target)
	if err != nil {
		return nil, err
	}
	return &trafficClient{driverClient{t}}, nil
}

// Metrics returns the client of a metrics target. An empty target means the driver's first one by name.
func (h *Host) Metrics(driver, target string) (sdk.Metrics, error) {
	t, err := h.find(core.DriverMetrics, driver, target)
	if err != nil {
		return nil, err
	}
	return &metricsClient{driverClient{t}}, nil
}

func (h *Host) find(kind core.DriverKind, driver, name string) (*target, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, t := range h.sorted() {
		if t.key.kind == kind && t.key.driver == driver && (name == "" || t.key.name == name) {
			return t, nil
		}
	}
	err := core.Errorf(core.CodeNotFound, "node %s has no %s", h.cfg.Node, targetKey{kind, driver, name})
	return nil, err.WithHint("%s", setting.NewTarget(kind, driver, name))
}

// sorted returns the targets by kind, driver and name. The caller holds h.mu.
func (h *Host) sorted() []*target {
	list := make([]*target, 0, len(h.targets))
	for _, t := range h.targets {
		list = append(list, t)
	}
	slices.SortFunc(list, func(a, b *target) int { return strings.Compare(a.key.dir(), b.key.dir()) })
	return list
}

// Targets returns all targets with their current health, sorted by kind, driver and name.
func (h *Host) Targets() []core.Target {
	h.mu.Lock()
	list := h.sorted()
	h.mu.Unlock()
	out := make([]core.Target, len(list))
	for i, t := range list {
		out[i] = t.snapshot()
	}
	return out
}

// IsAddressOnDemand reports whether a compute target says that this machine has an address only while instances run.
func (h *Host) IsAddressOnDemand(nodeAddress string) bool {
	return slices.ContainsFunc(h.healthAttributes(), func(attributes map[string]string) bool {
		return attributes[sdk.NodeAddress] == nodeAddress && attributes[sdk.NodeAddressOnDemand] == "true"
	})
}

// storageAttribute of a target's health names the directory of this machine that has the disks of its instances.
const storageAttribute = "storage.dir"

// StorageDirs returns the directories in which the targets keep the disks of their instances.
func (h *Host) StorageDirs() (dirs []string) {
	for _, attributes := range h.healthAttributes() {
		if dir := attributes[storageAttribute]; dir != "" {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// healthAttributes returns the attributes of each target whose driver runs.
func (h *Host) healthAttributes() (all []map[string]string) {
	h.mu.Lock()
	list := h.sorted()
	h.mu.Unlock()

	for _, t := range list {
		t.mu.Lock()
		s := t.current
		t.mu.Unlock()
		if s != nil {
			all = append(all, s.state().Attributes)
		}
	}
	return all
}

// Close ends the supervision. The processes continue. It returns after the last write to disk.
func (h *Host) Close() error {
	if !h.shut() {
		return nil
	}
	return lockfile.Release(h.guard)
}

// EndOthers ends the processes of targets that have not been opened, because they are not configured any more. Call it
// when all targets are open. Instances and routes of such drivers continue without supervision. Drivers with the
// capability "target-removal" are informed.
func (h *Host) EndOthers(ctx context.Context) error {
	h.mu.Lock()
	defer h.mu.Unlock() // no target may be opened at the same time
	if h.closed {
		return nil
	}
	return h.end(ctx, func(key targetKey) bool { return h.targets[key] == nil })
}

// Teardown ends the supervision and every process, also those of targets that have not been opened. It sends SIGTERM,
// and SIGKILL if ctx ends first.
func (h *Host) Teardown(ctx context.Context) error {
	if !h.shut() {
		return core.Errorf(core.CodeConflict, "the driver host is closed; its processes run on")
	}
	err := h.end(ctx, func(targetKey) bool { return true })
	return errors.Join(err, lockfile.Release(h.guard))
}

// end ends the processes of unsupervised targets.
func (h *Host) end(ctx context.Context, which func(targetKey) bool) error {
	entries, err := os.ReadDir(filepath.Join(h.cfg.StateDir, "targets"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	errs := make([]error, len(entries))
	var group sync.WaitGroup
	for i, e := range entries {
		key, ok := parseDir(e.Name())
		if !ok || !which(key) {
			continue
		}
		t, err := newTarget(h, key)
		if err != nil {
			errs[i] = err
			continue
		}
		group.Go(func() { errs[i] = t.tearDown(ctx) })
	}
	group.Wait()
	return errors.Join(errors.Join(errs...), h.endLost(ctx, which))
}

// shut ends the supervision; false if it had ended before.
func (h *Host) shut() bool {
	h.mu.Lock()
	was := h.closed
	h.closed = true
	h.mu.Unlock()
	if was {
		return false
	}
	h.cancel()
	h.group.Wait()
	return true
}
