// Package keepalived is the traffic driver that holds floating addresses. It runs a private keepalived, and lowers the
// priority of this node while its data planes do not answer. Both work without instard. See DESIGN.md.
package keepalived

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/plugins/traffic/keepalived/vrrp"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/watch"
	"github.com/instarhq/instar/sdk/serve"
)

// Version is the driver's version.
const Version = "0.1.0"

// reconcileEvery is how often the driver looks for changed interfaces, and repeats what has failed.
const reconcileEvery = 3 * time.Second

var (
	_ sdk.Traffic       = (*Driver)(nil)
	_ sdk.TargetRemover = (*Driver)(nil)
)

// Driver configures and watches keepalived.
type Driver struct {
	log     hclog.Logger
	health  atomic.Pointer[sdk.Health]
	watches watch.Health

	mu         sync.Mutex
	process    process
	settings   vrrp.Settings
	isServing  bool      // the probes succeed
	reconciled time.Time // of the last attempt
	failure    error     // of that attempt
	stopWatch  func()    // nil until Configure
}

// New makes the driver.
func New() *Driver {
	d := &Driver{log: serve.Logger(vrrp.Driver), isServing: true}
	d.health.Store(&sdk.Health{Reason: "the driver is not configured"})
	return d
}

// Describe implements sdk.Driver.
func (d *Driver) Describe(context.Context) (sdk.Description, error) {
	return sdk.Description{
		Name: vrrp.Driver, Version: Version, Kind: sdk.KindTraffic, Scope: sdk.ScopeNode,
		Doc: "Holds the floating addresses of a cluster with keepalived. instard configures it when an address is " +
			"declared; routes do not name it.",
		Capabilities: []sdk.Capability{sdk.CapTargetRemoval},
		Target:       targetSchema,
	}, nil
}

// Configure implements sdk.Driver. A failure of keepalived shows in the health, and the driver retries.
func (d *Driver) Configure(ctx context.Context, req sdk.ConfigureRequest) error {
	var settings vrrp.Settings
	if err := sdk.Decode(targetSchema, req.Config, &settings); err != nil {
		return err
	}
	if err := checkSettings(&settings); err != nil {
		return err
	}
	if isOfEarlierBoot(&settings) {
		settings = vrrp.Settings{}
	}
	if req.StateDir == "" {
		return sdk.InvalidConfig("state_dir", "keepalived needs a directory for its files")
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopWatch == nil {
		d.process = process{req.StateDir}
		d.noteProbes(probeAll(ctx, settings.Probes))
		watching, stop := context.WithCancel(context.Background())
		d.stopWatch = stop
		go d.watch(watching)
	}
	if d.process.dir != req.StateDir {
		return sdk.Conflict("this process serves %s and cannot be configured for %s", d.process.dir, req.StateDir)
	}
	d.settings, d.reconciled = settings, time.Time{}
	d.update(ctx)
	return nil
}

// watch probes the data planes, and keeps keepalived running.
func (d *Driver) watch(ctx context.Context) {
	for retry.Pause(ctx, probeEvery) == nil {
		d.mu.Lock()
		probes := d.settings.Probes
		d.mu.Unlock()
		err := probeAll(ctx, probes)
		d.mu.Lock()
		if ctx.Err() == nil {
			d.noteProbes(err)
			d.update(ctx)
		}
		d.mu.Unlock()
	}
}

func (d *Driver) noteProbes(err error) {
	switch {
	case err != nil && d.isServing:
		d.log.Warn("this node leaves the addresses to others", "error", err)
	case err == nil && !d.isServing:
		d.log.Info("the listeners answer again")
	}
	d.isServing = err == nil
}

// update gives keepalived the current settings, and notes the health. d.mu must be held.
func (d *Driver) update(ctx context.Context) {
	err := d.process.setPenalty(penalty(&d.settings, d.isServing, time.Now()))
	hasEnded := d.failure == nil && len(d.settings.Addresses) > 0 && !d.process.isWorking()
	if hasEnded || time.Since(d.reconciled) > reconcileEvery {
		d.failure = d.process.reconcile(ctx, d.settings.Addresses)
		d.reconciled = time.Now()
		d.process.limitLog()
	}
	if err == nil {
		err = d.failure
	}
	health := sdk.Health{Healthy: err == nil}
	if err != nil {
		health.Reason = err.Error()
	}
	if d.health.Swap(&health).Reason != health.Reason {
		d.watches.Changed()
	}
}

// Probe implements sdk.Driver.
func (d *Driver) Probe(ctx context.Context, report func(sdk.Health) error) error {
	return d.watches.Probe(ctx, 0, func(context.Context) sdk.Health { return *d.health.Load() }, report)
}

// List implements sdk.Traffic. The addresses count as one route, so that a teardown removes them.
func (d *Driver) List(context.Context) ([]string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.settings.Addresses) == 0 {
		return nil, nil
	}
	return []string{vrrp.Route}, nil
}

// Observe implements sdk.Traffic. The route listens while this machine holds an address.
func (d *Driver) Observe(_ context.Context, route string) (sdk.Observation, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if route != vrrp.Route || len(d.settings.Addresses) == 0 {
		return sdk.Observation{}, sdk.NotFound("no route named %q", route)
	}
	interfaces, err := readInterfaces()
	if err != nil {
		return sdk.Observation{}, sdk.Unavailable(time.Second, "%w", err)
	}
	holds := slices.ContainsFunc(d.process.owned(), func(ip netip.Addr) bool { return interfaces[ip] != "" })
	return sdk.Observation{Route: route, Generation: 1, Listening: holds}, nil
}

// Remove implements sdk.Traffic.
func (d *Driver) Remove(ctx context.Context, route string, _ uint64, _ time.Duration) error {
	if route != vrrp.Route {
		return nil
	}
	return d.RemoveTarget(ctx)
}

// RemoveTarget implements sdk.TargetRemover. It ends keepalived, and removes the addresses from this machine.
func (d *Driver) RemoveTarget(ctx context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopWatch == nil {
		return nil
	}
	d.settings = vrrp.Settings{}
	if err := d.process.reconcile(ctx, nil); err != nil {
		return sdk.Unavailable(time.Second, "%w", err)
	}
	return nil
}

// Close implements serve.Closer. keepalived continues, and the next driver adopts it.
func (d *Driver) Close(context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopWatch != nil {
		d.stopWatch()
	}
	return nil
}

// Apply implements sdk.Traffic.
func (d *Driver) Apply(_ context.Context, route sdk.Route) error { return errNoRoutes(route.ID) }

// Hold implements sdk.Traffic.
func (d *Driver) Hold(_ context.Context, route string, _ sdk.HoldLimits) error {
	return errNoRoutes(route)
}

// Release implements sdk.Traffic.
func (d *Driver) Release(_ context.Context, route string) error { return errNoRoutes(route) }

func errNoRoutes(route string) error {
	return sdk.Unsupported("keepalived carries no routes of services; use another driver for route %s", route)
}
