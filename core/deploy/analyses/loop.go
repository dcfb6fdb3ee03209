// Package analyses is the leader's loop over rollouts with an analysis: it compares what the nodes have measured of
// both revisions, and stores a verdict when one ends the step. core/decide/analysis decides; the planner of
// core/decide/rollout acts on it.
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
	"github.com/instarhq/instar/core/state/loop"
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

// Config configures a Controller. All fields are required.
type Config struct {
	State    *state.State
	Measures Measures
	Queries  Queries
	Now      func() time.Time // the clock of the nodes' measurements
	Logger   hclog.Logger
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
	return &Controller{Config: config, log: config.Logger.Named("analysis")}
}

// Loop returns the loop over analyses.
func Loop(config Config) loop.Loop {
	return loop.Loop{
		Name:   "analyses",
		Writes: []core.Kind{core.KindVerdict},
		Start:  func(*loop.Term) loop.Reconciler { return New(config) },
	}
}

// Round makes a tick when the nodes have finished the measurements of another step.
func (c *Controller) Round(ctx context.Context, _ loop.Due) (time.Duration, error) {
	at := c.Now().Add(-settle).Truncate(measure.Step)
	if at.After(c.last) {
		c.Tick(ctx, at)
	}
	return loop.Until(at.Add(measure.Step+settle), c.Now()), nil
}

// Tick judges all rollouts with an analysis, with the measurements up to a time. Round calls it.
func (c *Controller) Tick(ctx context.Context, at time.Time) {
	before := c.last
	c.last = at
	if before.IsZero() {
		before = at.Add(-measure.Step)
	}
	view := c.State.View()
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
	verdict.Format, verdict.Service, verdict.Rollout, verdict.Step, verdict.Since = core.Format, r.Service, r.ID(),
		r.CurrentIndex(), r.Measured()
	last, exists := state.Verdicts.Get(s.view, r.ID())
	if exists && last.Step == verdict.Step && last.Since.Equal(verdict.Since) && last.Outcome == verdict.Outcome &&
		(last.Text == verdict.Text || s.at.Sub(last.At) < repeatEvery) {
		return
	}
	c.store(ctx, &verdict)
}

// store writes a verdict, unless the rollout is in another step by now. It has its own time limit, because that
// of the measurements may be over.
func (c *Controller) store(ctx context.Context, v *core.Verdict) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
	defer cancel()
	meta := core.VerbRolloutJudge.By(loop.Principal, string(v.Outcome)+": "+v.Text)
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
