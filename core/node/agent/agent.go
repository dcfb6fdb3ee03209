package agent

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent/report"
	"github.com/instarhq/instar/core/node/output/archive"
	"github.com/instarhq/instar/core/node/volumes"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// resyncEvery is the interval at which the agent compares everything with the store. It handles changes immediately;
// this corrects the effects of lost events.
const resyncEvery = 5 * time.Minute

// Host gives access to the configured targets of this node; core/platform/driverhost implements it.
type Host interface {
	// Compute and Traffic return the driver of a target, or the reason why it is not available.
	Compute(driver, target string) (sdk.Compute, error)
	Traffic(driver, target string) (sdk.Traffic, error)
	// Targets returns all configured targets with their health, sorted by kind, driver and name.
	Targets() []core.Target
	// Drivers returns the descriptions of the drivers of the targets.
	Drivers() []core.Driver
	// Changed receives a value when the result of Targets or Drivers changes. It has one reader.
	Changed() <-chan struct{}
}

// Config configures an Agent.
type Config struct {
	Node       string            // this node's name
	Labels     map[string]string // published for placement
	Version    string            // of instard
	Level      int               // the highest level of stored formats that this instard reads
	Key        string            // the node's public key for tree heads and snapshots
	Cluster    string            // the cluster's id, a label of every object that drivers create
	Generation uint64            // the cluster's generation
	API        string            // the address of this node's API for other nodes; empty: none
	State      *state.State
	Host       Host
	// Leases limits how long this node may act on targets of cluster scope.
	Leases Leases
	// NotePaused records outside of the store whether a shared target of this node is paused; nil: nowhere.
	NotePaused func(paused bool) error
	// Current waits until State's view has everything that was committed before the call. The agent calls it before it
	// destroys objects that the store does not have.
	Current func(ctx context.Context) error
	// Secrets returns the values of an instance's secrets by name.
	Secrets func(ctx context.Context, instance string) (map[string][]byte, error)
	// MachineToken returns the join token for an instance of a pool. nil: the node is standalone.
	MachineToken func(ctx context.Context, instance string) (string, error)
	Certificates Certificates // of routes
	// Relays returns the addresses at which this node's data planes reach instances of other nodes. nil: the node is
	// standalone.
	Relays Relays
	Paths  Paths // nil: the node is standalone
	Links  Links // addresses of the links to other services
	// Scans reports whether a scanner is installed on this node.
	Scans   func() bool
	Volumes volumes.Config
	Fences  Fences           // nil: the node is standalone
	Archive *archive.Archive // keeps the output of instances
	// Stopped has the ids of the instances that the last shutdown of the machine has stopped.
	Stopped map[string]bool
	// Booted: the machine has just started, so instances wait for the services that they need.
	Booted bool
	Logger hclog.Logger
}

// Agent manages the instances and routes of one node.
type Agent struct {
	cfg        Config
	log        hclog.Logger
	reporter   *report.Reporter
	started    time.Time
	heldRoutes atomic.Int64 // number of routes for which this node's data planes hold requests

	unfrozen atomic.Pointer[func() *state.View] // nil until the agent manages its node

	shutdown  atomic.Pointer[core.Shutdown] // of the machine; nil: none
	announced chan struct{}                 // receives a value when shutdown has changed
	halted    atomic.Bool                   // the listeners close, and no instance is created

	group sync.WaitGroup // all goroutines that Run has started

	smokeSync sync.Mutex // serialises syncSmoke

	volumes  Volumes
	starting startingWriters

	certificates certificates
	challenges   challenges
	blocked      blockedCalls

	currentSync sync.Mutex
	currentAt   time.Time // the view was current at this time; guarded by currentSync

	mu             sync.Mutex
	workers        map[string]*worker           // by instance id
	computeTargets map[targetKey]*computeTarget // by driver and target
	carriers       map[carrierKey]*carrier      // by target and route
	knownTraffic   map[targetKey]struct{}       // traffic targets that syncTrafficTarget has started
	leasedTraffic  map[targetKey]bool           // shared traffic targets whose lease this node holds
	comparing      bool                         // every instance of the view has a worker
	byService      map[string]map[*carrier]struct{}
	smokes         map[string]smokeRun // running smoke checks, by CheckID
	pruneRequests  chan struct{}       // receives a value when artifacts may have become unused
	destroying     []string            // ids of findings whose instances are being destroyed
}

// targetKey identifies a target of this node.
type targetKey struct{ driver, name string }

// New returns the agent of a node. Call its Run once.
func New(cfg Config) *Agent {
	a := &Agent{
		cfg: cfg, log: cfg.Logger,
		reporter:       report.New(cfg.State, cfg.Node, cfg.Logger),
		workers:        map[string]*worker{},
		computeTargets: map[targetKey]*computeTarget{},
		carriers:       map[carrierKey]*carrier{},
		knownTraffic:   map[targetKey]struct{}{},
		leasedTraffic:  map[targetKey]bool{},
		byService:      map[string]map[*carrier]struct{}{},
		smokes:         map[string]smokeRun{},
		pruneRequests:  make(chan struct{}, 1),
		announced:      make(chan struct{}, 1),
		blocked:        blockedCalls{changed: make(chan struct{}, 1)},
	}
	a.volumes = &volumes.Node{
		Config: cfg.Volumes, Name: cfg.Node, State: cfg.State, View: a.view, Current: cfg.Current, Go: a.group.Go,
		Instances: a, Logger: cfg.Logger,
	}
	return a
}

// ErrRestored is returned by Run when the store has been restored from a snapshot: this agent's data is of another
// generation. Create a new agent.
var ErrRestored = state.ErrRestored

// Run manages the node until ctx ends. It returns when all its goroutines have ended. Drivers, instances and routes
// continue.
func (a *Agent) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	a.started = time.Now().UTC()
	a.thawAll()
	watch := a.cfg.State.Watch()
	defer watch.Stop()
	if err := a.cfg.State.Ready(ctx); err != nil {
		return err
	}
	defer a.group.Wait()
	defer cancel() // before the wait
	a.group.Go(func() { a.reporter.Run(ctx) })
	a.group.Go(func() { a.observeShared(ctx) })

	if err := a.awaitApproval(ctx, watch); err != nil {
		return err
	}
	return a.cfg.State.UntilFrozen(ctx, func(ctx context.Context, view func() *state.View) error {
		a.unfrozen.Store(&view)
		return a.manage(ctx, watch)
	})
}

// view returns the state on which the agent acts. It is a frozen one only during awaitApproval, so no step has to ask.
func (a *Agent) view() *state.View {
	if view := a.unfrozen.Load(); view != nil {
		return (*view)()
	}
	return a.cfg.State.View()
}

// manage keeps the instances and routes of this node as the state wants them, until ctx ends.
func (a *Agent) manage(ctx context.Context, watch *state.Watch) error {
	a.group.Go(func() { a.runPrune(ctx) })
	sourcesChanged := make(chan struct{})
	a.volumes.Start(ctx, sourcesChanged)
	a.syncTargets(ctx)
	a.syncAll(ctx)
	a.startComparing()
	a.group.Go(func() { a.watchFirewall(ctx) })
	return a.followChanges(ctx, watch, sourcesChanged)
}

// followChanges handles the changes of the store and of this node until ctx ends.
func (a *Agent) followChanges(ctx context.Context, watch *state.Watch, sourcesChanged <-chan struct{}) error {
	var moved <-chan struct{}
	if a.cfg.Relays != nil {
		moved = a.cfg.Relays.Changed()
	}
	var paths <-chan struct{}
	if a.cfg.Paths != nil {
		paths = a.cfg.Paths.PathsChanged()
	}
	resync := time.NewTicker(resyncEvery)
	defer resync.Stop()
	subnets := time.NewTicker(subnetsEvery)
	defer subnets.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-watch.Changed():
			a.syncChanges(ctx, watch.Take())
		case <-a.cfg.Host.Changed():
			a.syncTargets(ctx)
			a.verifyRoutes()
		case <-a.announced:
			a.publishNode(a.cfg.Host.Targets())
			a.urgeOlderLeader()
		case <-sourcesChanged:
			a.publishNode(a.cfg.Host.Targets())
		case <-a.blocked.changed:
			a.publishNode(a.cfg.Host.Targets())
		case <-paths:
			a.publishNode(a.cfg.Host.Targets())
		case <-moved:
			a.publishNode(a.cfg.Host.Targets())
			a.verifyRoutesOf(a.cfg.Relays.TakeMoved())
		case <-subnets.C:
			a.publishSubnets()
		case <-resync.C:
			a.publishNode(a.cfg.Host.Targets())
			a.syncAll(ctx)
			a.verifyRoutes()
		}
	}
}

// syncTargets publishes this node, and starts managing new targets.
func (a *Agent) syncTargets(ctx context.Context) {
	targets := a.cfg.Host.Targets()
	a.publishDrivers()
	a.publishNode(targets)
	for _, t := range targets {
		switch t.Kind {
		case core.DriverCompute:
			a.ensureComputeTarget(ctx, targetKey{t.Driver, t.Name})
		case core.DriverTraffic:
			if t.CarriesRoutes() {
				a.syncTrafficTarget(ctx, targetKey{t.Driver, t.Name})
			}
		}
	}
}

// syncAll compares all instances and routes of this node with the store.
func (a *Agent) syncAll(ctx context.Context) {
	view := a.view()
	for id, inst := range state.Instances.By(view, state.ByNode, a.cfg.Node) {
		a.syncInstance(ctx, view, id, inst)
	}
	for _, id := range a.obsoleteWorkers(view) {
		a.dropWorker(id)
	}
	for name := range state.Routes.All(view) {
		a.syncRoute(ctx, view, name)
	}
	for name := range state.Services.All(view) {
		a.syncSmoke(ctx, name)
	}
	a.removeUnusedCertificates(view)
	a.volumes.SyncAll(ctx)
	a.forgetStale(view)
	a.destroyUnknownInstances(ctx)
}

// syncChanges handles changed objects. Its cost depends only on their number.
func (a *Agent) syncChanges(ctx context.Context, changes []state.Change) {
	view := a.view()
	services := map[string]struct{}{}
	for _, c := range changes {
		switch c.Kind {
		case core.KindInstance:
			a.instanceChanged(ctx, view, c)
		case core.KindRoute:
			a.syncRoute(ctx, view, c.ID) // starts its smoke checks when it is in effect
		case core.KindRollout:
			services[c.Service] = struct{}{}
		case core.KindCertificate:
			a.wakeCertificateRoutes(view, c.ID)
		case core.KindRecovery, core.KindFinding:
			a.destroyUnknownInstances(ctx)
		case core.KindCluster:
			a.publishDrivers() // the cluster's level decides which attributes are published
		default:
			a.volumes.Sync(ctx, c.Kind)
		}
	}
	for name := range services {
		a.syncSmoke(ctx, name)
		a.wakeCarriers(name) // they may have to observe an error rate
	}
}

// instanceChanged handles a change of an instance. If it is of this node, its worker gets the new desired state. If it
// drains, the routes of this node report when they have no more requests for it, whatever its node is.
func (a *Agent) instanceChanged(ctx context.Context, view *state.View, c state.Change) {
	inst, ok := state.Instances.Get(view, c.ID)
	if !ok {
		a.dropWorker(c.ID)
		return
	}
	if inst.Node == a.cfg.Node {
		a.syncInstance(ctx, view, c.ID, inst)
	} else {
		a.dropWorker(c.ID) // another node manages it now
	}
	if inst.Desired != core.DesiredRun {
		a.wakeCarriers(inst.Service)
	}
}
