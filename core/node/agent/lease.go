package agent

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/targets"
	"github.com/instarhq/instar/sdk"
)

// leasePoll is the interval at which a lease is checked, in addition to each answer of the leader.
const leasePoll = 200 * time.Millisecond

// Leases limits how long this node may act on shared targets; heartbeat.Client implements it.
type Leases interface {
	// Until returns the time until which this node may act under an epoch of a lease, on the monotonic clock.
	Until(lease string, epoch uint64) time.Time
	// Answered is closed at the next answer of the leader.
	Answered() <-chan struct{}
}

// isShared reports whether a target has cluster scope. Instances are placed on such a target only after its lease was
// written, so a node that sees the instances also sees the lease.
func (a *Agent) isShared(kind core.DriverKind, key targetKey) bool {
	if _, ok := state.Leases.Get(a.view(), core.LeaseID(kind, key.driver, key.name)); ok {
		return true
	}
	for _, t := range a.cfg.Host.Targets() {
		if t.Kind == kind && t.Driver == key.driver && t.Name == key.name {
			return t.Scope == core.ScopeCluster
		}
	}
	return false
}

// leaseUntil returns the time until which this node may act on a shared target.
func (a *Agent) leaseUntil(kind core.DriverKind, key targetKey) time.Time {
	lease, _ := state.Leases.Get(a.view(), core.LeaseID(kind, key.driver, key.name))
	if lease.Paused {
		return time.Time{}
	}
	return a.heldUntil(&lease)
}

// heldUntil returns the time until which this node holds a lease. Both the store and the latest answer of the leader
// must say so. The leader learns late that a node has started with another backend, so the node checks that, too.
func (a *Agent) heldUntil(lease *core.Lease) time.Time {
	if lease.Node != a.cfg.Node {
		return time.Time{}
	}
	if own, _ := targets.Find(a.cfg.Host.Targets(), lease.ID()); !targets.Reaches(lease, a.cfg.Node, own.Backend) {
		return time.Time{}
	}
	return a.cfg.Leases.Until(lease.ID(), lease.Epoch)
}

// runWhileLeased calls manage each time this node gets the lease of a shared target, until ctx ends. The context of
// manage ends with the lease; then it must return.
func (a *Agent) runWhileLeased(
	ctx context.Context, kind core.DriverKind, key targetKey, manage func(ctx context.Context),
) {
	for ctx.Err() == nil {
		if until := a.leaseUntil(kind, key); !time.Now().Before(until) {
			a.awaitAnswer(ctx, leasePoll)
			continue
		}
		a.log.Info("this node has got the lease of a shared target", "kind", kind, "driver", key.driver, "target", key.name)
		leased, end := context.WithCancel(ctx)
		done := make(chan struct{})
		go func() { defer close(done); manage(leased) }()
		for leased.Err() == nil {
			until := a.leaseUntil(kind, key)
			if !time.Now().Before(until) {
				break
			}
			a.awaitAnswer(ctx, min(leasePoll, time.Until(until)))
		}
		end()
		<-done
		if ctx.Err() == nil {
			a.log.Info("this node has lost the lease of a shared target", "kind", kind, "driver", key.driver, "target", key.name)
		}
	}
}

// awaitAnswer waits for the next answer of the leader, at most for d.
func (a *Agent) awaitAnswer(ctx context.Context, d time.Duration) {
	answered := a.cfg.Leases.Answered()
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-answered:
	case <-timer.C:
	}
}

// runWithLease manages a shared compute target until ctx ends with the lease.
func (c *computeTarget) runWithLease(leased context.Context) {
	c.setActive(leased)
	a := c.agent
	done := make(chan struct{}, 2)
	go func() { defer func() { done <- struct{}{} }(); c.watch(leased) }()
	go func() { defer func() { done <- struct{}{} }(); c.compare(leased) }()
	view := a.view()
	for id, inst := range state.Instances.By(view, state.ByNode, a.cfg.Node) {
		if (targetKey{inst.Driver, inst.Target}) == c.key {
			a.syncInstance(leased, view, id, inst)
		}
	}
	<-leased.Done()
	c.setInactive()
	a.dropWorkersOf(c)
	<-done
	<-done
}

// setActive sets the context in which this node manages the target.
func (c *computeTarget) setActive(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.activeCtx = ctx
}

// setInactive ends the management of the target.
func (c *computeTarget) setInactive() {
	c.mu.Lock()
	defer c.mu.Unlock()
	var none context.Context
	c.activeCtx = none
}

// activeContext returns the context in which this node manages the target; nil: it does not.
func (c *computeTarget) activeContext() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.activeCtx
}

// dropWorkersOf stops the workers of a target's instances. The instances continue.
func (a *Agent) dropWorkersOf(c *computeTarget) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, w := range a.workers {
		if w.target == c {
			delete(a.workers, id)
			w.drop()
		}
	}
}

// carryWhileLeased manages the routes of a shared traffic target until leased ends with the lease.
func (a *Agent) carryWhileLeased(ctx, leased context.Context, key targetKey) {
	a.setLeased(key, true)
	a.syncRoutes(ctx)
	a.removeStrays(leased, key)
	<-leased.Done()
	a.setLeased(key, false)
	if ctx.Err() == nil {
		a.syncRoutes(ctx) // stops the carriers; the data plane keeps its routes
	}
}

func (a *Agent) setLeased(key targetKey, is bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if is {
		a.leasedTraffic[key] = true
	} else {
		delete(a.leasedTraffic, key)
	}
}

// mayCarry reports whether this node manages a traffic target: the target has node scope, or this node holds the lease.
func (a *Agent) mayCarry(key targetKey) bool {
	if !a.isShared(core.DriverTraffic, key) {
		return true
	}
	a.mu.Lock()
	carrying := a.leasedTraffic[key]
	a.mu.Unlock()
	return carrying && time.Now().Before(a.leaseUntil(core.DriverTraffic, key))
}

// errNotHolder is returned instead of a driver when this node does not hold the lease of its target.
var errNotHolder = sdk.Unavailable(0, "this node does not hold the lease of the target")

func (a *Agent) syncRoutes(ctx context.Context) {
	view := a.view()
	for name := range state.Routes.All(view) {
		a.syncRoute(ctx, view, name)
	}
}
