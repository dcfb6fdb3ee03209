package features_test

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop/looptest"
)

// customers send requests to the endpoints of a world's routes, and are counted like on real nodes.
type customers struct {
	*world
	mu       sync.Mutex
	rate     float64 // requests a second, all together
	points   map[string]*measure.Instance
	start    time.Duration     // time for which a new instance needs a complete core
	gone     error             // why nothing can be read; nil: it can
	missing  map[string]string // nodes that do not answer
	refused  int               // steps in which no instance was there for the customers
	overload int               // steps in which an instance had more than twice its target
}

const target = 100 // requests a second for each instance

// customersOf begins to send.
func customersOf(w *world, rate float64) *customers {
	c := &customers{world: w, rate: rate, points: map[string]*measure.Instance{}}
	ctx, cancel := context.WithCancel(w.ctx)
	var group sync.WaitGroup
	group.Go(func() {
		for {
			next := time.NewTimer(time.Until(time.Now().Truncate(measure.Step).Add(measure.Step)))
			select {
			case <-next.C:
				c.count(time.Now())
			case <-ctx.Done():
				next.Stop()
				return
			}
		}
	})
	w.t.Cleanup(func() { cancel(); group.Wait() })
	return c
}

// count adds the points of a step.
func (c *customers) count(at time.Time) {
	view := c.state.View()
	var serve []string
	c.world.mu.Lock()
	for _, pool := range c.planes["shop"].Pools {
		for _, e := range pool.Endpoints {
			if pool.Weight > 0 {
				serve = append(serve, e.Instance)
			}
		}
	}
	c.world.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(serve) == 0 && c.rate > 0 {
		c.refused++
	}
	if len(serve) > 0 && c.rate/float64(len(serve)) > 2*target {
		c.overload++
	}
	for id, inst := range state.Instances.By(view, state.ByService, "shop") {
		if s, _ := state.InstanceStatuses.Get(view, id); s.Phase != core.InstanceRunning {
			continue
		}
		p := measure.Point{At: at, CPU: .1, Memory: 1 << 20, Latency: math.NaN()}
		if slices.Contains(serve, id) {
			p.Requests = c.rate / float64(len(serve))
			p.CPU += p.Requests / 200
		}
		if at.Sub(inst.Created) < c.start {
			p.CPU = 1
		}
		if c.points[id] == nil {
			c.points[id] = &measure.Instance{ID: id, Service: "shop", Revision: inst.Revision, Node: inst.Node}
		}
		c.points[id].Points = append(c.points[id].Points, p)
	}
}

// Load implements scaling.Measures.
func (c *customers) Load(_ context.Context, services []string, from, to time.Time) (measure.Load, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	load := measure.Load{Missing: c.missing}
	for _, id := range sortedIDs(c.points) {
		inst := *c.points[id]
		inst.Points = nil
		for _, p := range c.points[id].Points {
			if p.At.After(from) && !p.At.After(to) {
				inst.Points = append(inst.Points, p)
			}
		}
		if len(inst.Points) > 0 && (services == nil || slices.Contains(services, inst.Service)) {
			load.Instances = append(load.Instances, inst)
		}
	}
	return load, c.gone
}

func sortedIDs(points map[string]*measure.Instance) []string {
	ids := make([]string, 0, len(points))
	for id := range points {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

func (c *customers) send(rate float64) { c.edit(func() { c.rate = rate }) }

func (c *customers) edit(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

// scales has the loop over scaling run; the function that it returns has another leader take over.
func (c *customers) scales() (change func()) {
	var group sync.WaitGroup
	begin := func() context.CancelFunc {
		ctx, cancel := context.WithCancel(c.ctx)
		feature := *c.scaling
		feature.Measures = c
		loops := feature.Loops()
		group.Go(func() { looptest.Run(ctx, c.t, c.state, loops...) })
		return cancel
	}
	cancel := begin()
	c.t.Cleanup(func() { cancel(); group.Wait() })
	return func() {
		cancel()
		group.Wait()
		cancel = begin()
	}
}

// byRequests declares a service's scaling with the usual settings.
func byRequests(most int) core.ScaleSpec {
	second := core.Duration(time.Second)
	return core.ScaleSpec{
		Min: 2, Max: most, Mode: core.ScaleActs, Tolerance: 0.1,
		Targets: []core.ScaleTarget{
			{Name: "requests", Measured: core.Measured{Measure: core.MeasureRequests}, Value: target},
		},
		Out: core.ScalePace{Most: []core.Bound{"4", "100%"}, Every: 15 * second},
		In:  core.ScalePace{Window: 300 * second, Most: []core.Bound{"100%"}, Every: 15 * second},
	}
}

func (w *world) scaled(spec core.ScaleSpec) {
	w.t.Helper()
	w.update("local:ann", func(tx *state.Tx) { deploy.PutScaling(tx, "shop", &spec, time.Now()) })
}

func (w *world) counts(count int) {
	w.t.Helper()
	w.until(fmt.Sprintf("the desired count is %d", count), func(v *state.View) bool {
		svc, _ := state.Services.Get(v, "shop")
		return svc.Count == count
	})
}

// story lists the counts that automatic scaling has set, and when.
func (w *world) counted() string {
	var out []string
	for seq := uint64(1); seq <= w.store.Seq(); seq++ {
		rec, err := w.store.Record(w.ctx, seq)
		w.must(err)
		if rec.Txn.Meta.Principal != "autoscaler" {
			continue
		}
		for i := range rec.Txn.Ops {
			if d, ok := state.Decisions.Decode(&rec.Txn.Ops[i]); ok {
				out = append(out, fmt.Sprintf("%s %d→%d", d.At.Format(time.TimeOnly), d.From, d.To))
			}
		}
	}
	return strings.Join(out, ", ")
}
