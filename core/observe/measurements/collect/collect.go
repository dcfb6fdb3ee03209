package collect

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// Drivers provides the drivers of a node; driverhost.Host implements it.
type Drivers interface {
	Targets() []core.Target
	Drivers() []core.Driver
	Compute(driver, target string) (sdk.Compute, error)
	Traffic(driver, target string) (sdk.Traffic, error)
}

// Config configures a Collector.
type Config struct {
	Node    string
	State   *state.State
	Drivers Drivers
	Mesh    *mesh.Mesh // nil: no other nodes
	Logger  hclog.Logger
}

// Collector measures the instances of a node.
type Collector struct {
	cfg     Config
	history *measure.History
	gaps    gaps
	answers chan struct{} // one value for each answer to another node that is in progress

	counters  map[routeKey][]counter   // from the previous pass; used only by pass
	latencies map[counterKey]latencies // likewise
}

// maxAnswers limits the concurrent answers to other nodes, because each needs much memory.
const maxAnswers = 4

// New returns a Collector. From then on it also answers other nodes. Call its Run once.
func New(cfg Config) *Collector {
	c := &Collector{
		cfg: cfg, history: measure.NewHistory(), answers: make(chan struct{}, maxAnswers),
	}
	if cfg.Mesh != nil {
		cfg.Mesh.HandleFunc("POST "+path, c.answer)
	}
	return c
}

// History returns the measurements of this node.
func (c *Collector) History() *measure.History { return c.history }

// Run measures until ctx ends.
func (c *Collector) Run(ctx context.Context) error {
	if err := c.cfg.State.Ready(ctx); err != nil {
		return err
	}
	var group sync.WaitGroup
	defer group.Wait()
	streams := map[core.Target]bool{}
	for {
		at, err := nextStep(ctx)
		if err != nil {
			return err
		}
		for _, t := range c.measurable() {
			if key := (core.Target{Driver: t.Driver, Name: t.Name}); !streams[key] {
				streams[key] = true
				group.Go(func() { c.follow(ctx, t) })
			}
		}
		c.pass(ctx, at)
		c.passLatencies(ctx, at)
		c.history.Forget(at)
	}
}

// nextStep waits for the next time that is a multiple of measure.Step.
func nextStep(ctx context.Context) (time.Time, error) {
	next := time.Now().Truncate(measure.Step).Add(measure.Step)
	timer := time.NewTimer(time.Until(next))
	defer timer.Stop()
	select {
	case <-timer.C:
		return next, nil
	case <-ctx.Done():
		return next, ctx.Err()
	}
}

// measurable returns the compute targets whose driver measures the usage of instances.
func (c *Collector) measurable() []core.Target {
	drivers := c.cfg.Drivers.Drivers()
	return slices.DeleteFunc(c.cfg.Drivers.Targets(), func(t core.Target) bool {
		return t.Kind != core.DriverCompute || !slices.ContainsFunc(drivers, func(d core.Driver) bool {
			return d.Kind == t.Kind && d.Name == t.Driver && slices.Contains(d.Capabilities, string(sdk.CapUsage))
		})
	})
}

// isOurs reports whether this node manages a target. A shared target has one lease holder.
func (c *Collector) isOurs(view *state.View, t *core.Target) bool {
	if t.Scope != core.ScopeCluster {
		return true
	}
	lease, ok := state.Leases.Get(view, core.LeaseID(t.Kind, t.Driver, t.Name))
	return ok && lease.Node == c.cfg.Node
}

// about describes an instance; false if the state does not have it.
func about(view *state.View, id string) (measure.About, bool) {
	inst, ok := state.Instances.Get(view, id)
	return measure.About{ID: id, Service: inst.Service, Revision: inst.Revision, Node: inst.Node}, ok
}
