// Package analyses is the leader's loop over rollouts with an analysis: it compares what the nodes have measured of both
// revisions, and stores a verdict when one ends the step. core/decide/analysis decides; the planner of core/decide/rollout acts on it.
package analyses

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/analysis"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/state"
)

const (
	// settle is the time that nodes have to finish the measurements of a tick after its end.
	settle = time.Second
	// patience limits how long one analysis waits for measurements and answers.
	patience = 10 * time.Second
	// workers is how many analyses run at the same time.
	workers = 8
	// repeatEvery is how often a verdict is written again whose outcome is the same, but not its text.
	repeatEvery = time.Minute
)

// Measures returns the measurements of a service on all nodes, with the latencies of its revisions.
type Measures interface {
	LoadLatencies(ctx context.Context, service string, from, to time.Time) (measure.Load, error)
}

// Queries sends queries to metrics drivers.
type Queries interface {
	// Number returns the value of a query at a time.
	Number(ctx context.Context, measured core.Measured, at time.Time) (float64, error)
}

// Config configures a Controller. State and Measures are required.
type Config struct {
	State    *state.State
	Measures Measures
	Queries  Queries          // nil: no metrics drivers
	Now      func() time.Time // the clock of the nodes' measurements; nil: time.Now
	Logger   hclog.Logger     // nil: none
}

// Controller compares revisions while its node is the leader.
type Controller struct {
	Config
	log  hclog.Logger
	last time.Time // of the previous tick
	// baselines are those of the subjects of the previous tick, by rollout.
	baselines map[string]*analysis.Side
}

// New returns a controller.
func New(config Config) *Controller {
	c := &Controller{Config: config, log: config.Logger}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.log == nil {
		c.log = hclog.NewNullLogger()
	}
	c.log = c.log.Named("analysis")
	return c
}

// Run runs until ctx ends, and returns its error.
func (c *Controller) Run(ctx context.Context) error {
	if err := c.State.Ready(ctx); err != nil {
		return err
	}
	for {
		at := c.Now().Add(-settle).Truncate(measure.Step)
		if at.After(c.last) {
			c.Tick(ctx, at)
		}
		next := time.NewTimer(max(at.Add(measure.Step+settle).Sub(c.Now()), 0))
		select {
		case <-next.C:
		case <-ctx.Done():
			next.Stop()
			return ctx.Err()
		}
	}
}

// Tick judges all rollouts with an analysis, with the measurements up to a time. Run calls it.
func (c *Controller) Tick(ctx context.Context, at time.Time) {
	before := c.last
	if c.last = at; before.IsZero() {
		before = at.Add(-measure.Step)
	}
	view := c.State.View()
	if state.IsFrozen(view) {
		return
	}
	due := make(chan *subject)
	var group sync.WaitGroup
	for range workers {
		group.Go(func() {
			for s := range due {
				c.judge(ctx, s)
			}
		})
	}
	baselines := map[string]*analysis.Side{}
	for name, svc := range state.Services.All(view) {
		r, exists := state.Rollouts.Get(view, core.RolloutID(name, svc.Rollouts))
		if exists && !r.Phase.Done() && !svc.Deleting && r.AbortAsked == "" && !r.Measured().IsZero() {
			baseline := cmp.Or(c.baselines[r.ID()], &analysis.Side{})
			baselines[r.ID()] = baseline
			due <- &subject{view: view, rollout: &r, spec: r.Current().Analysis, before: before, at: at, baseline: baseline}
		}
	}
	close(due)
	group.Wait()
	c.baselines = baselines
}

// judge compares the revisions of one rollout, and stores the verdict if there is one.
func (c *Controller) judge(ctx context.Context, s *subject) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	in, ok := c.measure(ctx, s)
	if !ok || ctx.Err() != nil && !in.Last {
		return
	}
	verdict := analysis.Judge(in)
	if verdict.Outcome == "" {
		return
	}
	r := s.rollout
	verdict.Format, verdict.Service, verdict.Rollout, verdict.Step, verdict.Since = core.Format, r.Service, r.ID(), r.CurrentIndex(), r.Measured()
	last, exists := state.Verdicts.Get(s.view, r.ID())
	if exists && last.Step == verdict.Step && last.Since.Equal(verdict.Since) && last.Outcome == verdict.Outcome &&
		(last.Text == verdict.Text || s.at.Sub(last.At) < repeatEvery) {
		return
	}
	c.store(&verdict)
}

// store writes a verdict, unless the rollout is in another step by now. It does not use the context of the measurements, whose time may
// be over.
func (c *Controller) store(v *core.Verdict) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	meta := core.Meta{Principal: "controller", Verb: "rollout.judge", Reason: string(v.Outcome) + ": " + v.Text}
	_, err := c.State.Update(ctx, meta, func(tx *state.Tx) error {
		r, exists := state.Rollouts.Get(tx, v.Rollout)
		if exists && r.CurrentIndex() == v.Step && r.Measured().Equal(v.Since) {
			state.Verdicts.Put(tx, v.Rollout, *v)
		}
		return nil
	})
	if err != nil {
		c.log.Warn("cannot store the result of an analysis, repeating it", "rollout", v.Rollout, "error", err)
		return
	}
	c.log.Info("judged", "rollout", v.Rollout, "outcome", v.Outcome, "why", v.Text)
}
