package features_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/deploytest"
	"github.com/instarhq/instar/core/deploy/environments"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/deploy/services"
	"github.com/instarhq/instar/core/feature/backup/checkpoint"
	"github.com/instarhq/instar/core/feature/gitsource"
	"github.com/instarhq/instar/core/feature/patching"
	"github.com/instarhq/instar/core/feature/policies"
	"github.com/instarhq/instar/core/feature/scaling"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop/looptest"
)

// agentTick is the interval of the agents in a world.
const agentTick = 200 * time.Millisecond

// world is a cluster of one node without drivers: a store, its State, simulated agents, and the Controller and
// Operations under test. It runs in a synctest bubble.
type world struct {
	deploytest.Drivers

	t     *testing.T
	ctx   context.Context
	store *crashing
	state *state.State
	ops   *deploy.Engine

	policies    *policies.Feature
	patching    *patching.Feature
	scaling     *scaling.Feature
	checkpoints *checkpoint.Commands
	sources     *gitsource.Feature

	mu       sync.Mutex
	stop     context.CancelFunc // of the present controller
	budget   int
	backend  map[string]string // instances that run: id → revision's artifact
	made     map[string]int    // how often each instance was ever created
	bad      map[string]bool   // artifacts that never become healthy
	sick     map[string]bool   // instances that are not healthy now
	failing  map[string]*core.Failure
	away     bool // the driver does nothing
	missing  map[string]bool
	planes   map[string]core.Route // routes in effect at the traffic target
	quietFor map[string]bool       // instances with requests in flight
	rebuilt  map[string]string     // changed artifacts at their sources
	tags     []string              // of every image
	asks     bool                  // a customer waits where a route is held,
	since    time.Time             // from then on
}

// crashing is a store whose controller can be made to die at one of its transactions.
type crashing struct {
	*coretest.Store
	mu    sync.Mutex
	count int // transactions of controllers so far
	at    int // the one to die at; 0: none
	after bool
	die   func()
}

var errKilled = errors.New("killed by the test")

func (c *crashing) Propose(ctx context.Context, txn core.Txn) (core.Receipt, error) {
	if txn.Meta.Principal != "controller" {
		return c.Store.Propose(ctx, txn)
	}
	c.mu.Lock()
	c.count++
	dies := c.count == c.at
	c.mu.Unlock()
	if !dies {
		return c.Store.Propose(ctx, txn)
	}
	if c.after {
		if _, err := c.Store.Propose(ctx, txn); err != nil {
			return core.Receipt{}, err
		}
	}
	c.die()
	return core.Receipt{}, errKilled
}

func (c *crashing) crashAt(at int, after bool, die func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at, c.after, c.die = at, after, die
}

func (c *crashing) transactions() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.count
}

// newWorld starts a cluster; the bubble's end ends it.
func newWorld(t *testing.T) *world {
	t.Helper()
	return newWorldWithBudget(t, core.MaxTxnBytes/2)
}

// newWorldWithBudget starts one whose controller writes at most so many bytes at a time.
func newWorldWithBudget(t *testing.T, budget int) *world {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	w := &world{
		t: t, ctx: ctx, budget: budget, store: &crashing{Store: coretest.NewStore()},
		backend: map[string]string{}, made: map[string]int{}, bad: map[string]bool{}, sick: map[string]bool{},
		failing: map[string]*core.Failure{}, missing: map[string]bool{}, planes: map[string]core.Route{},
		quietFor: map[string]bool{}, rebuilt: map[string]string{},
	}
	w.state = state.New(w.store)
	config := deploytest.Config(w.state)
	config.Drivers = w
	w.ops = deploy.New(config)
	w.policies = &policies.Feature{State: w.state, Engine: w.ops, History: w.store, Now: time.Now}
	w.patching = &patching.Feature{State: w.state, Engine: w.ops, Artifacts: w, Now: time.Now}
	w.scaling = &scaling.Feature{State: w.state, Engine: w.ops, Now: time.Now, Logger: hclog.NewNullLogger()}
	w.checkpoints = &checkpoint.Commands{State: w.state, Engine: w.ops, History: w.store, Now: time.Now}
	w.sources = gitsource.New(gitsource.Config{State: w.state, Engine: w.ops, Now: time.Now})
	var group sync.WaitGroup
	group.Go(func() { _ = w.state.Run(ctx) })
	w.must(w.state.Ready(ctx))
	w.publish()
	group.Go(w.agents)
	group.Go(w.controllers)
	t.Cleanup(func() {
		cancel()
		group.Wait()
	})
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// controllers runs one controller after the other: when one is stopped the next one takes over.
func (w *world) controllers() {
	loops := append(services.Loops(w.budget), environments.Loop(w.ops))
	for w.ctx.Err() == nil {
		ctx, stop := context.WithCancel(w.ctx)
		w.set(func() { w.stop = stop })
		looptest.Run(ctx, w.t, w.state, loops...)
		stop()
	}
}

// kill ends the present controller.
func (w *world) kill() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stop()
}

// publish writes the objects of node n1's agent.
func (w *world) publish() {
	node := core.Node{Format: core.Format, Name: "n1", Targets: []core.Target{
		{Kind: core.DriverCompute, Driver: "process", Name: "local", Scope: core.ScopeNode, Healthy: true},
		{Kind: core.DriverTraffic, Driver: "proxy", Name: "local", Scope: core.ScopeNode, Healthy: true},
		{Kind: core.DriverTraffic, Driver: core.LinkDriver, Name: core.LinkTarget, Scope: core.ScopeNode, Healthy: true},
	}}
	w.update("agent:n1", func(tx *state.Tx) {
		state.Nodes.Put(tx, "n1", node)
		for _, d := range []core.Driver{
			{Kind: core.DriverCompute, Name: "process", Capabilities: []string{"usage"}},
			{Kind: core.DriverTraffic, Name: "proxy", Capabilities: []string{"hold"}},
		} {
			d.Format, d.Node, d.Version = core.Format, "n1", "1.0.0"
			state.Drivers.Put(tx, core.DriverID("n1", d.Kind, d.Name), d)
		}
	})
}

func (w *world) update(principal string, fn func(tx *state.Tx)) {
	_, err := w.state.Update(w.ctx, core.Meta{Principal: principal, Verb: "test"}, func(tx *state.Tx) error {
		fn(tx)
		return nil
	})
	if err != nil && w.ctx.Err() == nil {
		w.t.Errorf("%s: %v", principal, err)
	}
}

// Resolve implements deploy.Drivers.
func (w *world) Resolve(_ context.Context, _ core.Compute, a core.Artifact) (core.Artifact, error) {
	if strings.Contains(a.Source, "missing") {
		return a, core.Errorf(core.CodeNotFound, "there is no file %s", a.Source).WithHint("build it first")
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	a.Digest = core.DigestBytes([]byte(cmp.Or(w.rebuilt[a.Source], a.Source)))
	return a, nil
}

// Versions implements patching.Artifacts.
func (w *world) Versions(context.Context, core.Compute, string) ([]string, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.tags, nil
}

// agents does the work of all agents, in a loop.
func (w *world) agents() {
	ticker := time.NewTicker(agentTick)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			w.update("agent:n1", w.look)
		case <-w.ctx.Done():
			return
		}
	}
}

func (w *world) look(tx *state.Tx) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(maps.Collect(state.Instances.All(tx)))) {
		inst, _ := state.Instances.Get(tx, id)
		s, _ := state.InstanceStatuses.Get(tx, id)
		if next := w.observe(tx, inst, s); next.Phase != s.Phase || next.Healthy != s.Healthy ||
			next.Unhealthy != s.Unhealthy {
			next.Format, next.ID, next.Service, next.Node = core.Format, id, inst.Service, inst.Node
			next.Verified = next.Verified || next.Healthy
			next.HealthySince = s.HealthySince
			if next.Healthy != s.Healthy {
				next.HealthySince = time.Time{}
				if next.Healthy {
					next.HealthySince = time.Now()
				}
			}
			state.InstanceStatuses.Put(tx, id, next)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(maps.Collect(state.Routes.All(tx)))) {
		w.carry(tx, name)
	}
	for name := range maps.Collect(state.Services.All(tx)) {
		w.smoke(tx, name)
	}
}

// observe does an agent's work for an instance, and returns the new status.
func (w *world) observe(tx *state.Tx, inst core.Instance, s core.InstanceStatus) core.InstanceStatus {
	_, runs := w.backend[inst.ID]
	rev, _ := state.Revisions.Get(tx, core.RevisionID(inst.Service, inst.Revision))
	source := rev.Spec.Artifact.Source
	switch {
	case w.away || s.Phase == core.InstanceGone:
	case inst.Desired == core.DesiredDestroy:
		delete(w.backend, inst.ID)
		s.Phase, s.Healthy = core.InstanceGone, false
	case s.Phase.Over():
	case s.Phase < core.InstanceRunning && w.failing[source] != nil:
		s.Phase, s.Failure = core.InstanceFailed, w.failing[source]
	case s.Phase < core.InstanceRunning:
		if !runs {
			w.backend[inst.ID] = source
			w.made[inst.ID]++
		}
		s.Phase, s.Addresses = core.InstanceRunning, map[string]string{"http": "127.0.0.1:8000"}
	case w.missing[inst.ID]:
		delete(w.backend, inst.ID)
		s.Phase, s.Healthy, s.Failure = core.InstanceLost, false, &core.Failure{Message: "the driver no longer knows it"}
	default:
		s.Healthy, s.Unhealthy = !w.bad[source] && !w.sick[inst.ID], ""
		if !s.Healthy {
			s.Unhealthy = "GET /healthz 503"
		}
	}
	return s
}

// carry does what an agent does for a route.
func (w *world) carry(tx *state.Tx, name string) {
	route, _ := state.Routes.Get(tx, name)
	if w.planes[name].Generation < route.Generation {
		w.planes[name] = route
		for id := range w.made {
			delete(w.quietFor, id)
		}
		return // reported in the next step
	}
	target := "local"
	if route.Spec.Link != nil {
		target = core.LinkTarget
	}
	s := core.RouteStatus{
		Format: core.Format, Route: name, Node: "n1", Driver: "proxy", Target: target,
		Generation: route.Generation, Removed: route.Removed,
	}
	for id, inst := range state.Instances.By(tx, state.ByService, route.Service) {
		if inst.Desired == core.DesiredDrain && !w.quietFor[id] {
			s.Quiet = append(s.Quiet, id)
		}
	}
	if route.Hold != nil && w.asks {
		s.Waiting = w.since
	}
	id := core.RouteStatusID(name, "n1", target)
	if old, _ := state.RouteStatuses.Get(tx, id); !old.Waiting.Equal(s.Waiting) || old.Generation != s.Generation ||
		old.Removed != s.Removed || !slices.Equal(old.Quiet, s.Quiet) {
		state.RouteStatuses.Put(tx, id, s)
	}
}

func (w *world) smoke(tx *state.Tx, service string) {
	svc, _ := state.Services.Get(tx, service)
	r, _ := state.Rollouts.Get(tx, core.RolloutID(service, svc.Rollouts))
	rev, _ := state.Revisions.Get(tx, core.RevisionID(service, r.To))
	if r.Phase != core.RolloutVerifying || len(rev.Spec.Rollout.Smoke) == 0 {
		return
	}
	has := w.planes[rev.Spec.Rollout.Smoke[0].Route]
	id := core.CheckID(r.ID(), "n1", "proxy", "local")
	if state.Checks.Seq(tx, id) == 0 &&
		slices.ContainsFunc(has.Pools, func(p core.Pool) bool { return p.Revision == r.To && p.Preview }) {
		state.Checks.Put(tx, id, core.Check{
			Format: core.Format, Rollout: r.ID(), Service: service, Node: "n1", Driver: "proxy", Target: "local",
			Passed: 1, Total: 1,
		})
	}
}

// version declares a version of service name, with a route of the same name.
func version(name string, v, count int) core.Declared {
	return core.Declared{Name: name, Count: count, Spec: core.Spec{
		Artifact: core.Artifact{Source: fmt.Sprintf("%s-%d.tar.gz", name, v)},
		Compute:  core.Compute{Driver: "process"}, Ports: []core.Port{{Name: "http"}},
		Routes: []core.RouteSpec{
			{Name: name, Driver: "proxy", Listen: fmt.Sprintf(":%d", 8000+len(name)), Protocol: core.ProtocolHTTP, Port: "http"},
		},
		Rollout: core.RolloutSpec{
			Strategy: core.StrategyBlueGreen, Bake: core.Duration(time.Second), KeepPrevious: core.Duration(4 * time.Second),
			ProgressDeadline: core.Duration(time.Minute),
		},
	}}
}

func ann() core.Meta { return core.Meta{Principal: "local:ann", Verb: "test"} }

func (w *world) apply(declared ...core.Declared) core.Applied {
	w.t.Helper()
	applied, err := w.ops.Apply(w.ctx, ann(), core.Set{Services: declared}, nil)
	w.must(err)
	return applied
}

// until waits for a condition of the view, for at most five minutes of the bubble's time.
func (w *world) until(what string, is func(v *state.View) bool) {
	w.t.Helper()
	for end := time.Now().Add(5 * time.Minute); time.Now().Before(end); {
		if is(w.state.View()) {
			return
		}
		<-time.After(agentTick / 2)
		synctest.Wait()
	}
	v := w.state.View()
	for _, name := range slices.Sorted(maps.Keys(maps.Collect(state.Services.All(v)))) {
		svc, _ := state.Services.Get(v, name)
		w.t.Logf("%+v waits: %s", svc, planning.Waiting(v, name, time.Now()))
	}
	w.t.Fatalf("not within five minutes: %s", what)
}

func (w *world) phase(rollout string, phase core.RolloutPhase) {
	w.t.Helper()
	w.until(rollout+" "+phase.String(), func(v *state.View) bool {
		r, _ := state.Rollouts.Get(v, rollout)
		return r.Phase == phase
	})
}

// rest waits until the service has count healthy instances of the revision and nothing else, the
// backend included, and checks that nothing was created twice (I4).
func (w *world) rest(service string, revision, count int) {
	w.t.Helper()
	w.until(fmt.Sprintf("%s with %d instances of revision %d", service, count, revision), func(v *state.View) bool {
		svc, _ := state.Services.Get(v, service)
		if svc.Active != revision || svc.Revision != revision || svc.Count != count {
			return false
		}
		if r, ok := state.Rollouts.Get(v, core.RolloutID(service, svc.Rollouts)); ok && !r.Phase.Over() {
			return false
		}
		n, healthy := 0, 0
		for id, inst := range state.Instances.By(v, state.ByService, service) {
			n++
			if s, _ := state.InstanceStatuses.Get(v, id); s.Healthy && inst.Revision == revision &&
				inst.Desired == core.DesiredRun {
				healthy++
			}
		}
		return n == count && healthy == count
	})
	w.orphans()
}

// orphans fails the test if the backend runs something that the store does not know, or ever made an
// instance twice.
func (w *world) orphans() {
	w.t.Helper()
	v := w.state.View()
	w.mu.Lock()
	defer w.mu.Unlock()
	for id := range w.backend {
		if state.Instances.Seq(v, id) == 0 {
			w.t.Errorf("I4: %s runs without a record", id)
		}
	}
	for id, n := range w.made {
		if n != 1 {
			w.t.Errorf("I4: %s was created %d times", id, n)
		}
	}
}

// instances returns the sorted ids of the shop's instances with the desired state run.
func (w *world) instances() []string {
	var ids []string
	for id, inst := range state.Instances.By(w.state.View(), state.ByService, "shop") {
		if inst.Desired == core.DesiredRun {
			ids = append(ids, id)
		}
	}
	return ids
}

// set changes the world around the controller.
func (w *world) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}
