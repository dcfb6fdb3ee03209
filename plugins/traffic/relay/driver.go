package relay

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/plugins/traffic/relay/plan"
	"github.com/instarhq/instar/plugins/traffic/relay/plane"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/serve"
)

// Version is the driver's version.
const Version = "0.1.0"

// checkEvery is how often the driver checks the relay process.
const checkEvery = time.Second

var targetSchema = sdk.Schema{
	{
		Name: "identity", Type: cty.String, Required: true,
		Doc: "Directory with the node's certificate and key, and the cluster's CA. instard sets it.",
	},
	{
		Name: "listen", Type: cty.String, Required: true,
		Doc: "Address for the relays of other members. instard sets it from relay in the cluster block.",
	},
}

var _ sdk.Traffic = (*Driver)(nil)

// Driver writes the desired state for the relay process, and starts the process again if it ends.
type Driver struct {
	log hclog.Logger

	mu     sync.Mutex // held during calls that change something
	dir    string     // the state directory; empty until Configure
	saved  *plane.Store
	worker *plane.Worker

	healthMu sync.Mutex
	health   sdk.Health
	changed  chan struct{} // closed when health changes
}

// New makes the driver.
func New() *Driver {
	return &Driver{
		log: serve.Logger("relay"), changed: make(chan struct{}), health: sdk.Health{Reason: "the relay is starting"},
	}
}

// Describe implements sdk.Driver.
func (d *Driver) Describe(context.Context) (sdk.Description, error) {
	return sdk.Description{
		Name: plan.Driver, Version: Version, Kind: sdk.KindTraffic, Scope: sdk.ScopeNode,
		Doc: "Forwards connections between the members of a cluster, so that every node reaches instances that " +
			"listen on 127.0.0.1 " +
			"of another node. instard configures it on the members of a cluster; routes do not name it.",
		Capabilities: []sdk.Capability{sdk.CapTCP},
		Target:       targetSchema,
	}, nil
}

// Configure implements sdk.Driver. It replaces a relay process that runs another version of the binary.
func (d *Driver) Configure(_ context.Context, req sdk.ConfigureRequest) error {
	var settings plan.Settings
	if err := sdk.Decode(targetSchema, req.Config, &settings); err != nil {
		return err
	}
	if req.StateDir == "" {
		return sdk.InvalidConfig("state_dir", "the relay needs a directory for its state")
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	saved := plane.NewStore(req.StateDir)
	if _, _, err := saved.Refresh(); err != nil {
		d.log.Error("the relay's saved state cannot be read; instard will send it again", "error", err)
	}
	if saved.Settings != settings {
		saved.Settings = settings
		if err := saved.Save(saved.Whole()); err != nil {
			return sdk.Unavailable(time.Second, "the settings cannot be saved: %w", err)
		}
	}
	first := d.worker == nil
	if first {
		d.dir, d.worker = req.StateDir, plane.NewWorker(req.StateDir, d.log)
	}
	if d.dir != req.StateDir {
		return sdk.Conflict("this process serves %s and cannot be configured for %s", d.dir, req.StateDir)
	}
	d.saved = saved
	if err := d.worker.Upgrade(); err != nil {
		return sdk.Unavailable(time.Second, "start the relay: %w", err)
	}
	report, err := d.worker.Reload(true)
	if err != nil {
		return sdk.Unavailable(time.Second, "the relay does not answer: %w", err)
	}
	d.note(report, nil)
	if first {
		go d.watch()
	}
	return nil
}

// watch updates the health of the relay process. Check also starts the process again if it has ended.
func (d *Driver) watch() {
	tick := time.NewTicker(checkEvery)
	defer tick.Stop()
	for range tick.C {
		d.mu.Lock()
		report, err := d.worker.Check()
		if errors.Is(err, plane.ErrEnded) {
			d.mu.Unlock()
			return
		}
		d.mu.Unlock()
		d.note(report, err)
	}
}

func (d *Driver) note(report plane.Report, err error) {
	next := sdk.Health{Healthy: err == nil && len(report.Problems) == 0, Reason: strings.Join(report.Problems, "; ")}
	if err != nil {
		next.Reason = "the relay does not answer: " + err.Error()
	}
	d.healthMu.Lock()
	defer d.healthMu.Unlock()
	if next.Healthy != d.health.Healthy || next.Reason != d.health.Reason {
		d.health = next
		close(d.changed)
		d.changed = make(chan struct{})
	}
}

// Probe implements sdk.Driver.
func (d *Driver) Probe(ctx context.Context, report func(sdk.Health) error) error {
	for {
		d.healthMu.Lock()
		health, changed := d.health, d.changed
		d.healthMu.Unlock()
		if err := report(health); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Apply implements sdk.Traffic for the relay's own route. Observe reports an endpoint as soon as its state is known.
func (d *Driver) Apply(_ context.Context, route sdk.Route) error {
	var (
		whole  plan.Plan
		change plan.Change
		err    error
	)
	switch route.ID {
	case plan.Route:
		err = json.Unmarshal(route.Config, &whole)
	case plan.Changes:
		err = json.Unmarshal(route.Config, &change)
	default:
		return sdk.Unsupported("the relay carries no routes of services; use another driver for route %s", route.ID)
	}
	if err != nil {
		return sdk.InvalidConfig("config", "the config is not a valid relay plan: %w", err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	desired, err := d.load()
	isWhole := true
	switch {
	case err != nil || route.Generation == desired.Generation:
		return err
	case route.Generation < desired.Generation:
		return sdk.Conflict("generation %d of the plan is older than %d, which is in effect",
			route.Generation, desired.Generation)
	case route.ID == plan.Route:
		err = d.saved.Save(plane.Desired{Settings: desired.Settings, Generation: route.Generation, Plan: whole})
	case route.Generation == desired.Generation+1:
		isWhole, err = d.saved.Add(change)
	default:
		return sdk.Conflict("change %d does not follow generation %d of the plan", route.Generation, desired.Generation)
	}
	if err != nil {
		return sdk.Unavailable(time.Second, "the plan cannot be saved: %w", err)
	}
	report, err := d.worker.Reload(isWhole)
	if err != nil {
		return sdk.Unavailable(time.Second, "the relay does not answer: %w", err)
	}
	d.note(report, nil)
	return nil
}

// load returns the desired state without its endpoints.
func (d *Driver) load() (plane.Desired, error) {
	if d.worker == nil {
		return plane.Desired{}, sdk.Unavailable(0, "the driver is not configured")
	}
	if _, _, err := d.saved.Refresh(); err != nil {
		return plane.Desired{}, sdk.Unavailable(time.Second, "the plan cannot be read: %w", err)
	}
	return d.saved.Desired, nil
}

// Observe implements sdk.Traffic. The address of an endpoint is where this node reaches the instance.
func (d *Driver) Observe(_ context.Context, route string) (sdk.Observation, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	desired, err := d.load()
	if err != nil {
		return sdk.Observation{}, err
	}
	cursor, isSince := strings.CutPrefix(route, plan.Since)
	if route != plan.Route && !isSince || desired.Generation == 0 {
		return sdk.Observation{}, sdk.NotFound("no route named %q", route)
	}
	report, err := d.worker.Report(cursor)
	if err != nil {
		return sdk.Observation{}, sdk.Unavailable(time.Second, "the relay does not answer: %w", err)
	}
	d.note(report, nil)
	pool := sdk.PoolObservation{Revision: plan.PoolAll, Weight: 1}
	if isSince {
		route = plan.Since + report.Cursor
	}
	if report.IsPart {
		pool.Revision = plan.PoolChanged
	}
	for _, r := range report.Reaches {
		state := sdk.EndpointDown
		if r.Up {
			state = sdk.EndpointUp
		}
		pool.Endpoints = append(pool.Endpoints, sdk.EndpointObservation{ID: r.ID, Address: r.Address, State: state})
	}
	members := sdk.PoolObservation{
		Revision: plan.PoolMembers, Endpoints: []sdk.EndpointObservation{{ID: plan.Inlet, Address: report.Listen}},
	}
	for _, node := range slices.Sorted(maps.Keys(report.Unreached)) {
		e := sdk.EndpointObservation{ID: plan.UnreachedID(node), State: sdk.EndpointDown, Reason: report.Unreached[node]}
		if slices.Contains(report.Unblocked, node) {
			e.Address = plan.PortAnswers
		}
		members.Endpoints = append(members.Endpoints, e)
	}
	return sdk.Observation{
		Route: route, Generation: report.Generation, Listening: report.Listen != "", Held: 0,
		Pools: []sdk.PoolObservation{pool, members},
	}, nil
}

// List implements sdk.Traffic.
func (d *Driver) List(context.Context) ([]string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	desired, err := d.load()
	if err != nil || desired.Generation == 0 {
		return nil, err
	}
	return []string{plan.Route}, nil
}

// Remove implements sdk.Traffic. It ends the relay process and all its connections.
func (d *Driver) Remove(_ context.Context, route string, _ uint64, _ time.Duration) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if route != plan.Route || d.worker == nil {
		return nil
	}
	if err := d.worker.End(); err != nil {
		return sdk.Unavailable(time.Second, "end the relay: %w", err)
	}
	return nil
}

// Close implements serve.Closer. The relay process continues, and the next driver uses it.
func (d *Driver) Close(context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.worker == nil {
		return nil
	}
	d.worker.Detach()
	return d.saved.Compact()
}

// Hold implements sdk.Traffic.
func (d *Driver) Hold(context.Context, string, sdk.HoldLimits) error {
	return sdk.Unsupported("the relay holds no connections")
}

// Release implements sdk.Traffic.
func (d *Driver) Release(context.Context, string) error {
	return sdk.Unsupported("the relay holds no connections")
}

// Work runs the relay process if the program was started with plane.WorkerArgument, and returns false otherwise.
func Work() bool {
	if len(os.Args) < 2 || os.Args[1] != plane.WorkerArgument {
		return false
	}
	plane.Work(os.Args, serve.Logger("relay"))
	return true
}
