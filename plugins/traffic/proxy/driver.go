package proxy

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/plugins/traffic/proxy/bypass"
	"github.com/instarhq/instar/plugins/traffic/proxy/front"
	"github.com/instarhq/instar/plugins/traffic/proxy/handover"
	"github.com/instarhq/instar/plugins/traffic/proxy/names"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
	"github.com/instarhq/instar/plugins/traffic/proxy/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/watch"
	"github.com/instarhq/instar/sdk/serve"
	"github.com/instarhq/instar/sdk/wire"
)

// EnvStateDir names the state directory of a process that must serve, or take over from the previous process, at its
// start instead of at Configure.
const EnvStateDir = "INSTAR_STATE_DIR"

var (
	_ sdk.Traffic  = (*Driver)(nil)
	_ serve.Closer = (*Driver)(nil)
)

// Driver is the proxy.
type Driver struct {
	logger hclog.Logger
	server *front.Server
	names  *names.Server
	exit   func() // ends the process, after another one has taken over and this one has drained
	probes watch.Health

	launchDir string // empty if the daemon has not launched this process

	starting sync.Mutex // held during start

	requesting sync.Mutex // held for a moment; taken after mu
	requests   []*request // changes that wait for mu

	mu          sync.Mutex // orders all changes; client requests never take it
	dir         string     // the state directory; empty until started
	state       state.State
	routes      map[string]*route.Route
	removed     map[string][]*route.Route // removed ones that still have requests in flight
	listeners   map[string]*listenState   // listeners, by address
	certs       map[sdk.TLS]*front.Certificate
	retrying    bool // a goroutine retries listeners that could not be opened
	lock        *handover.Lock
	control     *handover.Listener
	predecessor *predecessor // the previous process, while it drains; nil: none
	superseded  bool         // another process has taken over
	closed      bool
	departure   departure
	ways        *bypass.Ways
	looksAtWays bool // updateWays has a timer
}

// Option changes how a driver is made.
type Option func(*Driver)

// WithExit sets the function that is called when another process has taken over and this one has drained. The default
// ends the process.
func WithExit(exit func()) Option { return func(d *Driver) { d.exit = exit } }

// WithLogger sets the logger; the default is that of sdk/serve.
func WithLogger(logger hclog.Logger) Option { return func(d *Driver) { d.logger = logger } }

// New makes the driver. If EnvStateDir is set, the driver begins to serve from that directory.
func New(options ...Option) *Driver {
	d := &Driver{
		logger: serve.Logger("proxy"), exit: exitProcess, state: state.New(), launchDir: handover.LaunchDir(),
		routes: make(map[string]*route.Route), removed: make(map[string][]*route.Route),
		listeners: make(map[string]*listenState), certs: make(map[sdk.TLS]*front.Certificate),
	}
	for _, o := range options {
		o(d)
	}
	d.server = front.NewServer(d.logger)
	d.ways = bypass.New(d.logger)
	d.names = names.NewServer(names.SystemResolvers, d.probes.Changed)
	// Only if the daemon has launched it: a program that is started by hand must not take over from the running driver.
	launched := os.Getenv(wire.Handshake.MagicCookieKey) == wire.Handshake.MagicCookieValue
	if dir := os.Getenv(EnvStateDir); dir != "" && launched {
		d.starting.Lock()
		go func() {
			defer d.starting.Unlock()
			if err := d.start(dir); err != nil {
				d.logger.Error("cannot serve yet", "dir", dir, "error", err) // Configure will tell the daemon
			}
		}()
	}
	return d
}

// exitProcess ends the process the way the daemon would, so that sdk/serve cleans up.
func exitProcess() { _ = syscall.Kill(os.Getpid(), syscall.SIGTERM) }

// Describe implements sdk.Driver.
func (d *Driver) Describe(context.Context) (sdk.Description, error) { return d.describe(), nil }

// CheckTarget implements sdk.TargetChecker.
func (*Driver) CheckTarget(_ context.Context, config json.RawMessage) error {
	_, err := decodeTarget(config)
	return err
}

// Configure implements sdk.Driver. The first call starts from the state in StateDir.
func (d *Driver) Configure(_ context.Context, req sdk.ConfigureRequest) error {
	settings, err := decodeTarget(req.Config)
	if err != nil {
		return err
	}
	if req.StateDir == "" {
		return sdk.InvalidConfig("state_dir", "the proxy needs a directory for its state")
	}
	d.starting.Lock()
	defer d.starting.Unlock()
	if err := d.start(req.StateDir); err != nil {
		return sdk.Unavailable(time.Second, "cannot start from %s: %w", req.StateDir, err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.checkUsable(); err != nil {
		return err
	}
	if d.dir != req.StateDir {
		return sdk.Conflict("this process serves %s and cannot be configured for %s", d.dir, req.StateDir)
	}
	old := d.state.Configure
	if old != nil && req.Cluster == old.Cluster && req.Generation < old.Generation {
		return sdk.Conflict("cluster generation %d is older than %d, for which this target was configured",
			req.Generation, old.Generation)
	}
	req.StateDir = ""
	if err := d.saveConfiguration(&req); err != nil {
		return err
	}
	d.server.Set(settings)
	d.names.Serve(settings.Names)
	d.setLeaving(&settings)
	d.updateWays()
	return nil
}

// saveConfiguration stores a configuration if it has changed. A node leaves and returns also if that fails, because a
// machine with a full disk must be able to shut down.
func (d *Driver) saveConfiguration(req *sdk.ConfigureRequest) error {
	old, next := d.state.Configure, d.state.Configured(req)
	if old != nil && sameConfiguration(*old, *req) {
		return nil
	}
	err := d.save(next)
	if err != nil && old != nil && differsOnlyInLeaving(*old, *req) {
		d.logger.Warn("cannot save whether the node is leaving", "error", err)
		d.state = next
		return nil
	}
	return err
}

func sameConfiguration(a, b sdk.ConfigureRequest) bool {
	same := bytes.Equal(a.Config, b.Config)
	a.Config, b.Config = nil, nil
	return same && a.Target == b.Target && a.Node == b.Node && a.Cluster == b.Cluster && a.Generation == b.Generation
}

// checkUsable returns an error if this process cannot change routes now.
func (d *Driver) checkUsable() error {
	switch {
	case d.superseded:
		return sdk.Unavailable(0, "another process of this driver has taken over")
	case d.closed:
		return sdk.Unavailable(0, "this process is ending")
	case d.dir == "":
		return sdk.Unavailable(0, "the driver is not configured")
	}
	return nil
}

// save stores next, on disk and in memory.
func (d *Driver) save(next state.State) error {
	if err := state.Save(d.dir, next); err != nil {
		return sdk.Unavailable(time.Second, "the state cannot be saved in %s, so nothing was changed: %w", d.dir, err)
	}
	d.state = next
	return nil
}

// List implements sdk.Traffic.
func (d *Driver) List(context.Context) ([]string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(maps.Keys(d.state.Routes)), nil
}
