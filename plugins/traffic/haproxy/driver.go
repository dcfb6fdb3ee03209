package haproxy

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/watch"
	"github.com/instarhq/instar/sdk/serve"
)

var (
	_ sdk.Traffic  = (*Driver)(nil)
	_ serve.Closer = (*Driver)(nil)
)

// Driver configures one HAProxy.
type Driver struct {
	logger hclog.Logger
	store  *store // the state and its lock

	target          atomic.Pointer[target] // nil until configured
	startBackground sync.Once              // starts keep
	background      sync.WaitGroup
	ctx             context.Context // of keep
	stop            context.CancelFunc
	wake            chan struct{} // starts the next round of the background loop
	counts          counts
	health          atomic.Pointer[sdk.Health] // after the latest contact with HAProxy
	probes          watch.Health
	edits           edits // manual changes in HAProxy

	requests    requests
	needsReload atomic.Bool // HAProxy has listeners or backends that the state no longer has

	isLogging bool // the access log is received; guarded by the lock of the store
	warnOfLog sync.Once
}

// Option changes how a driver is made.
type Option func(*Driver)

// WithLogger sets the logger; the default is that of sdk/serve.
func WithLogger(logger hclog.Logger) Option { return func(d *Driver) { d.logger = logger } }

// New makes the driver.
func New(options ...Option) *Driver {
	d := &Driver{
		logger: serve.Logger("haproxy"), store: newStore(), wake: make(chan struct{}, 1),
		counts: newCounts(),
	}
	d.health.Store(&sdk.Health{Reason: "HAProxy has not been checked yet"})
	d.ctx, d.stop = context.WithCancel(context.Background())
	for _, o := range options {
		o(d)
	}
	return d
}

// Describe implements sdk.Driver.
func (d *Driver) Describe(context.Context) (sdk.Description, error) { return describe(), nil }

// CheckTarget implements sdk.TargetChecker.
func (*Driver) CheckTarget(_ context.Context, config json.RawMessage) error {
	_, err := decodeTarget(config)
	return err
}

// Configure implements sdk.Driver. If HAProxy does not run, the target is unhealthy, and the configuration is accepted.
func (d *Driver) Configure(ctx context.Context, req sdk.ConfigureRequest) error {
	t, err := decodeTarget(req.Config)
	if err != nil {
		return err
	}
	if req.StateDir == "" {
		return sdk.InvalidConfig("state_dir", "the driver needs a directory for its state")
	}
	unlock, err := d.store.open(ctx, req.StateDir)
	if err != nil {
		return err
	}
	defer unlock()
	state := d.store.state()
	if old := state.Configure; old != nil && req.Generation < old.Generation {
		return sdk.Conflict("cluster generation %d is older than %d, for which this target was configured",
			req.Generation, old.Generation)
	}
	sum := sha256.Sum256([]byte(req.StateDir))
	t.settings.Token = hex.EncodeToString(sum[:4])
	if t.AccessLog != "" {
		t.settings.LogAddress = findLogAddress(t.settings.Token)
	}
	t.settings.DualStack = hasIPv6()
	t.turns = make(chan struct{}, maxExchanges)
	t.renderer = layout.NewRenderer(t.settings, storedOptions)
	req.StateDir = ""
	if state.Configure == nil || !sameConfiguration(*state.Configure, req) {
		state.Configure = &req
		if err := d.store.save(state); err != nil {
			return err
		}
	}
	if err := d.store.claim(); err != nil {
		return err
	}
	d.target.Store(t)
	first, cancel := context.WithTimeout(ctx, configureTimeout)
	defer cancel()
	_ = d.noteHealth(d.converge(first)) // an error only makes the target unhealthy
	d.startBackground.Do(func() { d.background.Go(d.runBackground) })
	return nil
}

// maxExchanges leaves room at the master socket for the admin.
const maxExchanges = 6

// configureTimeout is how long Configure waits for HAProxy.
const configureTimeout = 4 * time.Second

func sameConfiguration(a, b sdk.ConfigureRequest) bool {
	same := bytes.Equal(a.Config, b.Config)
	a.Config, b.Config = nil, nil
	return same && a.Target == b.Target && a.Node == b.Node && a.Cluster == b.Cluster && a.Generation == b.Generation
}

// hasIPv6 says whether this machine speaks IPv6.
func hasIPv6() bool {
	ln, err := new(net.ListenConfig).Listen(context.Background(), "tcp6", "[::]:0")
	if err != nil {
		return false
	}
	_ = ln.Close() // it was only opened for this test
	return true
}

// configured is the target, or an error if there is none yet.
func (d *Driver) configured() (*target, error) {
	if t := d.target.Load(); t != nil {
		return t, nil
	}
	return nil, sdk.Unavailable(0, "the driver is not configured")
}

func (t *target) master() socket.Master {
	return socket.Master{Path: t.MasterSocket, Seen: &t.seen, Turns: t.turns}
}

// lock returns when this call alone may change the state and HAProxy.
func (d *Driver) lock(ctx context.Context) (*target, func(), error) {
	if _, err := d.configured(); err != nil {
		return nil, nil, err
	}
	unlock, err := d.store.lock(ctx)
	if err != nil {
		return nil, nil, err
	}
	if d.store.isSuperseded() {
		unlock()
		return nil, nil, sdk.Unavailable(0, "another process of this driver has taken over")
	}
	t := d.target.Load() // it may have been configured again in the meantime
	if t.known.reads != d.store.reads {
		t.forgetKnown()
		t.known.reads = d.store.reads
	}
	return t, unlock, nil
}

// List implements sdk.Traffic.
func (d *Driver) List(context.Context) ([]string, error) {
	if _, err := d.configured(); err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(d.store.state().Routes)), nil
}

// Hold implements sdk.Traffic.
func (d *Driver) Hold(context.Context, string, sdk.HoldLimits) error {
	return sdk.Unsupported("HAProxy cannot hold requests; the traffic driver proxy can")
}

// Release implements sdk.Traffic.
func (d *Driver) Release(context.Context, string) error {
	return sdk.Unsupported("HAProxy cannot hold requests; the traffic driver proxy can")
}

// Close implements serve.Closer. HAProxy keeps running.
func (d *Driver) Close(ctx context.Context) error {
	d.stop()
	d.background.Wait()
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	return errors.Join(d.saveCounts(ctx), d.store.close())
}

// closeTimeout is how long Close waits for HAProxy.
const closeTimeout = 2 * time.Second

// storedOptions decodes the options of a route in the state.
func storedOptions(r sdk.Route) layout.Options {
	found, err := decodeRoute(r.Config)
	if err != nil { // valid when it was stored, perhaps by another version of the driver
		return layout.Options{ResponseTimeout: time.Minute}
	}
	return found
}
