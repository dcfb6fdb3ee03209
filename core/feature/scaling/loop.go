package scaling

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/scale"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

const (
	// settle is the time that nodes have to finish the measurements of a tick after its end.
	settle = time.Second / 2
	// patience limits how long a tick waits for measurements and answers. It ends before the next tick.
	patience = 10 * time.Second
	// workers is how many services are handled at the same time. A worker mostly waits for an answer or a commit.
	workers = 16
	// manyServices: with more services than this, nodes are asked for all measurements and not for those of each service.
	manyServices = 50
)

// Controller decides how many instances services have, while its node is the leader. Create one for each term.
type Controller struct {
	*Feature
	apply          func(ctx context.Context, d core.ScaleDecision, seq uint64) error
	log            hclog.Logger
	services       map[string]*service // with automatic scaling
	ticked, looked time.Time           // the times of the last Tick and Look
}

// NewController returns a controller that calls apply with each decision that changes a count. The loops pass
// Autoscale.
func (f *Feature) NewController(apply func(context.Context, core.ScaleDecision, uint64) error) *Controller {
	return &Controller{Feature: f, apply: apply, log: f.Logger.Named("scaling"), services: map[string]*service{}}
}

// Loops returns the loop that decides by the load, and the one that decides at once when requests wait for the first
// instance of a service.
func (f *Feature) Loops() []loop.Loop {
	writes := planning.Writes(core.KindRefusal)
	return []loop.Loop{{
		Name:   "scaling",
		Writes: writes,
		Start:  func(*loop.Term) loop.Reconciler { return f.NewController(f.Autoscale) },
	}, {
		Name: "waking",
		// Requests wait, an override has ended, or a rollout has failed.
		Watches: []core.Kind{core.KindRouteStatus, core.KindScaling, core.KindRollout},
		Writes:  writes,
		Start:   func(*loop.Term) loop.Reconciler { return loop.RoundFunc(f.NewController(f.Autoscale).wakeServices) },
	}, f.fitLoop(writes)}
}

// Round decides at every tick, and between two ticks if the load rises.
func (c *Controller) Round(ctx context.Context, _ loop.Due) (time.Duration, error) {
	at := c.Now().Add(-settle).Truncate(measure.Step)
	if tick := at.Truncate(scale.Tick); tick.After(c.ticked) {
		c.Tick(ctx, tick)
		c.ticked, c.looked = tick, tick
	}
	if at.After(c.looked) {
		c.Look(ctx, at)
		c.looked = at
	}
	return loop.Until(at.Add(measure.Step+settle), c.Now()), nil
}

// Tick makes one decision for every service, as of a time. Round calls it.
func (c *Controller) Tick(ctx context.Context, at time.Time) {
	c.decideAll(ctx, at, false)
	c.clearUnmet(ctx)
}

// Look decides between two ticks, and only adds instances. It uses the mean of as long a period as a tick, so it reacts
// to a rise that the next tick would also show.
func (c *Controller) Look(ctx context.Context, at time.Time) { c.decideAll(ctx, at, true) }

func (c *Controller) decideAll(ctx context.Context, at time.Time, between bool) {
	view := c.State.View()
	c.follow(view)
	if len(c.services) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	t := &turn{
		Controller: c, view: view, at: at, between: between, rooms: rooms{view: view}, sources: sources{queries: c.Queries},
	}
	c.load(ctx, c.services, at, between)
	// Services with queries have their own workers, because a metrics driver may not answer.
	own, asking := make(chan *service), make(chan *service)
	var group sync.WaitGroup
	for range workers / 2 {
		group.Go(func() { t.work(ctx, own) })
		group.Go(func() { t.work(ctx, asking) })
	}
	group.Go(func() { c.distribute(own, false) })
	group.Go(func() { c.distribute(asking, true) })
	group.Wait()
}

func (c *Controller) distribute(to chan<- *service, asks bool) {
	defer close(to)
	for _, s := range c.services {
		if s.asks == asks {
			to <- s
		}
	}
}

// follow updates the list of services with automatic scaling.
func (c *Controller) follow(r state.Reader) {
	for name := range c.services {
		if state.Scalings.Seq(r, name) == 0 {
			delete(c.services, name)
		}
	}
	for name, scaling := range state.Scalings.All(r) {
		svc, exists := state.Services.Get(r, name)
		if !exists || svc.Deleting {
			delete(c.services, name)
			continue
		}
		if s := c.services[name]; s == nil || s.since != scaling.Since {
			c.services[name] = newService(&scaling)
		}
	}
}

// load reads the measurements since the last sample of each service: usually one tick, and the whole window after the
// start of a leadership. Between two ticks it reads the time of one tick and one step.
func (c *Controller) load(ctx context.Context, services map[string]*service, at time.Time, between bool) {
	names := map[time.Time][]string{}
	since := func(s *service) time.Time {
		if between {
			return at.Add(-scale.Tick - measure.Step)
		}
		return s.last(at)
	}
	for name, s := range services {
		s.loaded = nil
		from := since(s)
		names[from] = append(names[from], name)
	}
	for from, names := range names {
		asked := names
		if len(names) > manyServices {
			asked = nil // all services, which is faster
		}
		load, err := c.Measures.Load(ctx, asked, from, at)
		if err != nil {
			c.log.Warn("cannot read measurements, the count of these services does not decrease",
				"services", len(names), "error", err)
		}
		for _, name := range names {
			services[name].loaded = &loaded{unserved: load.Unserved[name], missing: load.Missing, err: err}
		}
		for i := range load.Instances {
			if s := services[load.Instances[i].Service]; s != nil && since(s).Equal(from) {
				s.loaded.instances = append(s.loaded.instances, &load.Instances[i])
			}
		}
	}
}

// turn has the state of one tick.
type turn struct {
	*Controller
	view    *state.View
	at      time.Time
	between bool // it is between two ticks, and only adds instances
	rooms   rooms
	sources sources
}

func (t *turn) work(ctx context.Context, services <-chan *service) {
	for s := range services {
		if t.between && !s.rises() {
			continue
		}
		d, seq, ok := t.decide(ctx, s)
		if svc, _ := state.Services.Get(t.view, s.name); ok && !t.between {
			t.storeUnmet(ctx, &svc, s.unmet, d.Basis.Room)
		}
		if !ok || !changes(t.view, &d) || t.between && !adds(t.view, &d) {
			continue
		}
		t.execute(ctx, d, seq)
	}
}

// execute applies a decision. After a failure, the next tick decides again.
func (t *turn) execute(ctx context.Context, d core.ScaleDecision, seq uint64) {
	err := t.apply(ctx, d, seq)
	switch {
	case err == nil:
		t.log.Info("scaled", "service", d.Service, "from", d.From, "to", d.To, "mode", d.Mode, "why", d.Text)
	case core.IsConflict(err) || ctx.Err() != nil:
		t.log.Debug("the service has changed, deciding again at the next tick", "service", d.Service, "error", err)
	default:
		t.log.Warn("cannot scale a service, retrying", "service", d.Service, "in", scale.Tick, "error", err)
	}
}

// changes reports whether a decision must be written: it changes the count, or in the mode observe, differs from the
// last one.
func changes(r state.Reader, d *core.ScaleDecision) bool {
	if d.Mode != core.ScaleObserves {
		return d.To != d.From
	}
	last, made := state.Decisions.Get(r, d.Service)
	if !made || last.Mode != core.ScaleObserves {
		return d.To != d.From
	}
	return d.To != last.To
}

// adds reports whether a decision increases the count.
func adds(r state.Reader, d *core.ScaleDecision) bool {
	if last, made := state.Decisions.Get(r, d.Service); made && d.Mode == core.ScaleObserves &&
		last.Mode == core.ScaleObserves {
		return d.To > max(d.From, last.To)
	}
	return d.To > d.From
}
