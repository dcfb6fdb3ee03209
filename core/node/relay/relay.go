package relay

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/plugins/traffic/relay/plan"
	"github.com/instarhq/instar/sdk"
)

const (
	// syncInterval is the interval at which the agent reads from the driver which endpoints are reachable.
	syncInterval = time.Second
	// pendingInterval is the same while the driver has not reported every endpoint of the plan yet.
	pendingInterval = 20 * time.Millisecond
	// syncTimeout is the timeout of all calls to the driver in one sync.
	syncTimeout = 20 * time.Second
	// startTimeout is the time after which a relay that does not start makes the other nodes unreachable.
	startTimeout = 10 * time.Second
	// stuckAfter is how long the relay may fail to answer before this node gives up its floating addresses.
	stuckAfter = 5 * time.Second
	// planPause is the pause after a plan was built, as a multiple of the time that this took. It bounds the share of the
	// processor that is spent on plans.
	planPause = 10
)

// Config is what a Relay needs to know.
type Config struct {
	Node     string
	Loopback string // see Loopback
	Host     string // name or IP address at which other members reach this node
	State    *state.State
	// Open creates the driver's target. It is called once there is a member that needs the relay, and again until it
	// succeeds.
	Open   func(context.Context) error
	Driver func() (sdk.Traffic, error)
	// Targets returns the targets of this node. The relay reaches only the instances of routes that they carry.
	Targets func() []core.Target
	// IPs returns the IPs that replace the host names of members; nil: none.
	IPs    func() map[string]string
	Logger hclog.Logger
}

// Relay configures the relay driver of a node from the state of the cluster. Create one with New and run it with Run.
type Relay struct {
	cfg     Config
	changed chan struct{} // gets a value when the results of Address or Reach change
	missed  chan struct{} // gets a value when Reach needs an endpoint that the driver has not reported

	// Used by Run's goroutine only.
	open       bool
	outdated   outdated
	ips        map[string]string // with which the plan was made
	targets    []core.Target     // for which the plan was made
	members    plan.Plan         // the plan without its endpoints
	planned    *endpoints
	planTime   time.Duration // how long the last update of the plan took
	isAdopted  bool          // the plan has the endpoints and the generation that the driver had
	isSent     bool          // the driver has the plan, except for the changes in planned
	generation uint64
	appliedAt  time.Time       // of the last plan
	since      string          // the route to observe next
	readAt     time.Time       // of the last observation
	awaited    map[string]bool // endpoints of the plan that are not up
	pending    bool            // the driver has not reported every endpoint of the plan yet

	mu           sync.Mutex
	address      string                   // where other members connect; empty: not known yet
	endpoints    map[string]localEndpoint // by the id of the plan's endpoint
	moved        map[string]struct{}      // instances whose endpoints have changed since TakeMoved
	unreached    map[string]string        // by node: why its relay is not reached
	unblocked    map[string]bool          // those of them whose port accepts connections
	failure      error                    // why the plan is not in effect
	failingSince time.Time                // when the first of the current failures happened
	askedAt      time.Time                // of the oldest call that the driver has not answered well; zero: none
	updated      chan struct{}            // closed and replaced at every change of the fields above
}

// localEndpoint is the address on this node at which the relay forwards connections to a remote endpoint.
type localEndpoint struct {
	address string
	up      bool
}

// New returns a Relay for Run.
func New(cfg Config) *Relay {
	return &Relay{
		cfg: cfg, changed: make(chan struct{}, 1), missed: make(chan struct{}, 1), updated: make(chan struct{}),
		outdated: newOutdated(true), planned: newEndpoints(), since: plan.Since, awaited: map[string]bool{},
		endpoints: map[string]localEndpoint{}, moved: map[string]struct{}{},
	}
}

// Changed returns a channel that gets a value when the results of Address or Reach change. Only one goroutine may read
// it.
func (r *Relay) Changed() <-chan struct{} { return r.changed }

// TakeMoved returns the instances for which the result of Reach has changed since the last call.
func (r *Relay) TakeMoved() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	moved := slices.Collect(maps.Keys(r.moved))
	r.moved = map[string]struct{}{}
	return moved
}

// Loopback returns the identifier of this node's loopback interface.
func (r *Relay) Loopback() string { return r.cfg.Loopback }

// Address returns the address at which other members reach this node's relay. It is empty while the relay does not run.
func (r *Relay) Address() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.address
}

// Unreached returns the nodes whose loopback interface this node does not reach, each with the reason.
func (r *Relay) Unreached() map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.unreached)
}

// IsBlocked reports whether an unreached node accepts no connections at the port of its relay.
func (r *Relay) IsBlocked(node string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.unblocked[node]
}

// Run applies changes of the state to the driver until ctx ends. The driver continues to relay after that.
func (r *Relay) Run(ctx context.Context) error {
	watch := r.cfg.State.Watch(planKinds...)
	defer watch.Stop()
	if err := r.cfg.State.Ready(ctx); err != nil {
		return err
	}
	for {
		r.noteCall(true)
		if err := r.sync(ctx); err != nil && ctx.Err() == nil {
			r.recordFailure(err)
		}
		r.noteCall(false)
		pause := time.NewTimer(planPause * r.planTime)
		select {
		case <-pause.C:
		case <-ctx.Done():
			pause.Stop()
			return ctx.Err()
		}
		if err := r.awaitWork(ctx, watch); err != nil {
			return err
		}
	}
}

// noteCall records the beginning or the end of a sync, for IsStuck. The time goes on across syncs that fail.
func (r *Relay) noteCall(isRunning bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case isRunning && r.askedAt.IsZero():
		r.askedAt = time.Now()
	case !isRunning && r.failure == nil:
		r.askedAt = time.Time{}
	}
}

// IsStuck reports whether the relay of this node has not answered for some seconds. Requests that this node gets for
// the instances of other nodes may hang then.
func (r *Relay) IsStuck() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.askedAt.IsZero() && time.Since(r.askedAt) > stuckAfter
}

// awaitWork waits until the plan is outdated, or it is time to read from the driver.
func (r *Relay) awaitWork(ctx context.Context, watch *state.Watch) error {
	due := time.After(r.readInterval() - time.Since(r.readAt))
	for {
		select {
		case <-watch.Changed():
			r.noteChanges(watch.Take())
		case <-r.missed:
			if !r.hasNewTarget() {
				continue
			}
			r.outdated.everything = true
		case <-due:
		case <-ctx.Done():
			return ctx.Err()
		}
		return nil
	}
}

// readInterval returns the time until the next read from the driver. A new endpoint is often down for a moment, because
// its own node has not applied its plan yet. A rollout waits for it, so the interval begins short and doubles.
func (r *Relay) readInterval() time.Duration {
	switch {
	case r.pending:
		return pendingInterval
	case len(r.awaited) > 0:
		return min(max(r.readAt.Sub(r.appliedAt), pendingInterval), syncInterval)
	}
	return syncInterval
}

// sync applies a new plan if the state has changed, and reads from the driver which endpoints it reaches.
func (r *Relay) sync(ctx context.Context) error {
	view, isReadDue := r.cfg.State.View(), time.Since(r.readAt) >= r.readInterval()
	if isReadDue {
		r.readAt = time.Now() // also after an error, which is retried at this interval
	}
	if !r.open {
		if !r.isNeeded(view) {
			return nil
		}
		if err := r.cfg.Open(ctx); err != nil {
			return err
		}
		r.open = true
	}
	driver, err := r.cfg.Driver()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	if !r.isAdopted {
		if err := r.adoptPlan(ctx, driver); err != nil {
			return err
		}
	}
	if isReadDue {
		r.updateIPs()
	}
	before := r.generation
	r.planTime = 0
	if (r.outdated.isAny() || !r.isSent) && !state.IsFrozen(view) { // traffic stays until the recovery knows what runs
		began := time.Now()
		r.updatePlan(view)
		r.planTime = time.Since(began)
		if err := r.applyPlan(ctx, driver); err != nil {
			return err
		}
	}
	if !isReadDue && r.generation == before {
		return nil
	}
	r.readAt = time.Now()
	return r.readEndpoints(ctx, driver)
}

// recordFailure keeps the reason for Reach. If the relay never worked, it reports all other machines' nodes as
// unreached.
func (r *Relay) recordFailure(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure == nil {
		r.failingSince = time.Now()
		r.cfg.Logger.Warn("instances of other nodes may not be reached", "error", err)
	}
	r.failure = err
	if r.address != "" || len(r.endpoints) > 0 || time.Since(r.failingSince) < startTimeout {
		return // connections are still relayed while the driver does not answer
	}
	unreached := map[string]string{}
	view := r.cfg.State.View()
	for name, m := range state.Members.All(view) {
		if m.State != core.MemberRemoved && !r.sharesLoopback(view, name) {
			unreached[name] = fmt.Sprintf("the relay of %s does not work: %v", r.cfg.Node, err)
		}
	}
	if !maps.Equal(unreached, r.unreached) {
		r.unreached = unreached
		r.notify()
	}
}

// notify wakes the callers that wait in Reach, and the reader of Changed. r.mu must be held.
func (r *Relay) notify() {
	close(r.updated)
	r.updated = make(chan struct{})
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

// Reach returns the address at which data planes of this node reach an endpoint. If it returns an error, the endpoint
// cannot be reached now; if it returns an address as well, the endpoint will be reached there later. For an endpoint
// that the relay has not reported yet, Reach waits until it does or ctx ends.
func (r *Relay) Reach(ctx context.Context, view *state.View, e core.Endpoint) (address string, err error) {
	remote, ok := r.remoteEndpoint(view, e)
	if !ok {
		if _, known := state.Instances.Get(view, e.Instance); !known && state.IsLoopback(e.Address) {
			return "", fmt.Errorf("it is not known on which node instance %s runs", e.Instance)
		}
		return e.Address, nil
	}
	node, _ := state.Nodes.Get(view, remote.Node)
	if node.Loopback == "" {
		return "", fmt.Errorf(
			"instance %s listens on %s of node %s only, whose instard %s does not relay connections: upgrade it",
			remote.Instance, remote.Address, remote.Node, node.Version)
	}
	for first := true; ; first = false {
		r.mu.Lock()
		local, known := r.endpoints[remote.ID()]
		updated, failure, unreached := r.updated, r.failure, r.unreached[remote.Node]
		r.mu.Unlock()
		if known && local.up {
			return local.address, nil
		}
		if known && (unreached != "" || state.WhyUnavailable(view, remote.Node, core.NodeUnreachable) != "") {
			return local.address,
				fmt.Errorf("instance %s of node %s cannot be reached through its relay at %s",
					remote.Instance, remote.Node, orUnknown(node.Relay))
		}
		if known {
			return local.address, fmt.Errorf("instance %s of node %s does not accept connections at %s",
				remote.Instance, remote.Node, remote.Address)
		}
		if first {
			select {
			case r.missed <- struct{}{}:
			default:
			}
		}
		select {
		case <-updated:
		case <-ctx.Done():
			return "", errors.Join(fmt.Errorf("this node's relay does not reach instance %s of node %s yet",
				remote.Instance, remote.Node), failure)
		}
	}
}

func orUnknown(address string) string {
	if address == "" {
		return "an address that is not known yet"
	}
	return address
}
