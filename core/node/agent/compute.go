package agent

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// maxCreates and maxDestroys limit the concurrent calls at one target. A Destroy spends most of its time waiting for
	// the end of the grace period.
	maxCreates  = 16
	maxDestroys = 128

	// compareEvery is the interval at which the instances of a target are compared with the store, and recheckAfter the
	// delay after a comparison that found a difference.
	compareEvery = 5 * time.Minute
	recheckAfter = 5 * time.Second
	// callTimeout limits a call that only reads.
	callTimeout = 30 * time.Second
	// orphanGrace is the grace period of an orphan, whose revision is not known.
	orphanGrace = 10 * time.Second
)

// computeTarget manages one compute target: it passes the driver's events to the workers of the instances, and finds
// lost instances and orphans.
type computeTarget struct {
	agent      *Agent
	key        targetKey
	log        hclog.Logger
	creates    chan struct{} // one value for each running call
	destroys   chan struct{}
	fetches    fetches
	compareNow chan struct{} // requests a comparison
	shared     bool          // of cluster scope
	cancel     context.CancelFunc
	compared   atomic.Int64 // end of the first comparison of all instances, in Unix nanoseconds; 0: not yet
	readiness  sync.Map     // *sdk.Readiness by running instance, while Watch is connected

	mu        sync.Mutex
	activeCtx context.Context // while this node manages the target; nil: it does not
}

func newComputeTarget(a *Agent, key targetKey) *computeTarget {
	return &computeTarget{
		agent: a, key: key, log: a.log.With("driver", key.driver, "target", key.name),
		creates: make(chan struct{}, maxCreates), destroys: make(chan struct{}, maxDestroys),
		compareNow: make(chan struct{}, 1),
	}
}

// watch handles the driver's events until ctx ends. It reconnects after a restart of the driver.
func (c *computeTarget) watch(ctx context.Context) {
	pause := retry.Backoff{First: 100 * time.Millisecond, Most: 5 * time.Second}
	for {
		driver, err := c.driver()
		if err == nil {
			began := time.Now()
			c.compareSoon() // events before this call are lost
			err = driver.Watch(ctx, c.handleEvent)
			c.readiness.Clear()
			if time.Since(began) > time.Minute {
				pause.Reset()
			}
		}
		if ctx.Err() != nil {
			return
		}
		c.log.Debug("no events from the driver", "error", err)
		if !waitToRetry(ctx, &pause, err) {
			return
		}
	}
}

func (c *computeTarget) handleEvent(seen sdk.Instance) error {
	if seen.Cluster != c.agent.cfg.Cluster {
		return nil
	}
	c.noteReadiness(&seen)
	if w := c.agent.workerOf(seen.ID); w != nil && w.target == c {
		w.observe(seen)
		if w.mayHaveDrifted(&seen) {
			c.compareSoon() // a comparison reports all drift with the same cause together
		}
	} else if !isAlive(&seen) && c.isUnknown(seen.ID) {
		c.compareSoon()
	}
	return nil
}

func (c *computeTarget) compareSoon() {
	select {
	case c.compareNow <- struct{}{}:
	default:
	}
}

// compare compares the driver's instances with the store after each connection to the driver, and at intervals. An
// instance is an orphan if two successive comparisons do not find it in the store.
func (c *computeTarget) compare(ctx context.Context) {
	c.agent.group.Go(func() { c.watchObstacles(ctx) })

	var suspects map[string]bool
	var next time.Duration
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.compareNow:
		case <-time.After(next):
		}
		found, err := c.compareOnce(ctx)
		for _, orphan := range found {
			if suspects[orphan.ID] {
				c.agent.group.Go(func() { c.destroyOrphan(ctx, orphan) })
			}
		}
		next = compareEvery
		switch {
		case err != nil:
			c.log.Debug("cannot compare the instances with the store", "error", err)
			next = recheckAfter
		case len(found) > 0:
			next = recheckAfter
		}
		suspects = idsOf(found)
		if retry.Pause(ctx, recheckAfter/5) != nil { // at most one comparison a second
			return
		}
	}
}

// compareOnce passes the driver's state of each instance to its worker, and returns the instances that are not in the
// store.
func (c *computeTarget) compareOnce(ctx context.Context) ([]sdk.Instance, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	driver, err := c.driver()
	if err != nil {
		return nil, err
	}
	began := c.agent.isComparing()
	lives := slices.DeleteFunc(c.agent.workersOf(c), func(w *worker) bool { return !w.isServing() })
	version, before := c.version(), c.agent.view()
	listed, err := driver.List(ctx, c.agent.cfg.Cluster)
	if err != nil {
		return nil, err
	}
	there := make(map[string]sdk.Instance, len(listed))
	for _, inst := range listed {
		there[inst.ID] = inst
	}
	for _, w := range lives {
		if inst, ok := there[w.id]; ok {
			w.observe(inst)
		} else {
			w.markMissing()
		}
	}
	// Before all instances have workers, one cause would be reported in parts. With another version, the driver was
	// replaced during the call.
	if began && version == c.version() {
		c.reportDrift(lives, there, version)
	}
	if began {
		c.compared.CompareAndSwap(0, time.Now().UnixNano())
	}
	if err := c.agent.cfg.Current(ctx); err != nil {
		return nil, err
	}
	c.reportUnknown(before, there)
	c.forgetWriters(listed)
	return c.orphans(c.agent.view(), listed), nil
}

// orphans returns the instances of this cluster and generation that are not in the store. Instances of another cluster
// are never touched. Those of another generation are left to the recovery after a restore.
func (c *computeTarget) orphans(view *state.View, listed []sdk.Instance) []sdk.Instance {
	cfg := &c.agent.cfg
	return slices.DeleteFunc(listed, func(inst sdk.Instance) bool {
		if inst.Cluster != cfg.Cluster || inst.Generation != cfg.Generation {
			return true
		}
		_, known := state.Instances.Get(view, inst.ID)
		return known || c.isUnknown(inst.ID) // two restores of one snapshot have the same generation
	})
}

func (c *computeTarget) destroyOrphan(ctx context.Context, orphan sdk.Instance) {
	c.log.Warn("destroying an instance that the store does not know", "instance", orphan.ID, "service", orphan.Service)
	driver, err := c.driver()
	if err == nil {
		err = driver.Destroy(ctx, orphan.ID, orphanGrace)
	}
	if err != nil && ctx.Err() == nil {
		c.log.Warn("cannot destroy an orphan, trying again at the next comparison", "instance", orphan.ID, "error", err)
	}
}

func idsOf(instances []sdk.Instance) map[string]bool {
	ids := make(map[string]bool, len(instances))
	for _, inst := range instances {
		ids[inst.ID] = true
	}
	return ids
}

// ensureComputeTarget returns the manager of a compute target, and starts it if necessary. The target may be missing in
// the node's configuration: then its instances wait.
func (a *Agent) ensureComputeTarget(ctx context.Context, key targetKey) *computeTarget {
	a.mu.Lock()
	defer a.mu.Unlock()
	shared := a.isShared(core.DriverCompute, key)
	c, ok := a.computeTargets[key]
	if ok && (c.shared || !shared) {
		return c
	}
	if ok { // the scope is known only since the driver is available
		c.cancel()
		for id, w := range a.workers {
			if w.target == c {
				delete(a.workers, id)
				w.drop()
			}
		}
	}
	c = newComputeTarget(a, key)
	c.shared = shared
	a.computeTargets[key] = c
	ctx, c.cancel = context.WithCancel(ctx)
	if shared {
		a.group.Go(func() { a.runWhileLeased(ctx, core.DriverCompute, key, c.runWithLease) })
		return c
	}
	c.activeCtx = ctx
	a.group.Go(func() { c.watch(ctx) })
	a.group.Go(func() { c.compare(ctx) })
	return c
}

// driver returns the driver of the target, or the reason why it is not available.
func (c *computeTarget) driver() (sdk.Compute, error) {
	if c.shared && !time.Now().Before(c.agent.leaseUntil(core.DriverCompute, c.key)) {
		return nil, errNotHolder
	}
	return c.agent.cfg.Host.Compute(c.key.driver, c.key.name)
}

// Settled reports whether the agent has compared all instances of this node since its start, and the store has the
// results. Targets whose driver does not answer are ignored.
func (a *Agent) Settled() bool {
	a.mu.Lock()
	begun := a.comparing
	var open []*computeTarget
	for _, c := range a.computeTargets {
		if compared := c.compared.Load(); compared == 0 || time.Since(time.Unix(0, compared)) < settleAfter {
			open = append(open, c)
		}
	}
	a.mu.Unlock()
	if !begun || !a.reporter.Idle() {
		return false
	}
	for _, c := range open {
		if c.activeContext() != nil && a.healthy(c.key) {
			return false
		}
	}
	return true
}

// settleAfter is the time after a comparison in which its results are reported.
const settleAfter = 500 * time.Millisecond

// healthy reports whether a compute target is healthy.
func (a *Agent) healthy(key targetKey) bool {
	for _, t := range a.cfg.Host.Targets() {
		if t.Kind == core.DriverCompute && t.Driver == key.driver && t.Name == key.name {
			return t.Healthy
		}
	}
	return false
}

// startComparing starts the comparisons. From now on every instance has a worker.
func (a *Agent) startComparing() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.comparing = true
	for _, c := range a.computeTargets {
		c.compareSoon()
	}
}

// isComparing reports whether every instance has a worker, so that a comparison is complete.
func (a *Agent) isComparing() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.comparing
}
