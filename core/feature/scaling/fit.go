package scaling

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/admission"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/scale"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// The measure fit has no measurements: it follows from the state. The leader stores each change of it with its time. So
// a new leader, and `scale explain` on any node, know for how long a pool has had a machine too many.

// fitLoop returns the loop that stores the fit of pools, and adds a machine without waiting for the next tick.
func (f *Feature) fitLoop(writes []core.Kind) loop.Loop {
	return loop.Loop{
		Name: "fit",
		Watches: []core.Kind{
			core.KindScaling, core.KindService, core.KindInstance, core.KindInstanceStatus, core.KindNode, core.KindMember,
		},
		Writes: writes,
		Every:  time.Minute,
		Pause:  time.Second / 2,
		Start:  func(*loop.Term) loop.Reconciler { return loop.RoundFunc(f.NewController(f.Autoscale).fitPools) },
	}
}

func measuresFit(spec *core.ScaleSpec) bool {
	return slices.ContainsFunc(spec.Targets, func(t core.ScaleTarget) bool { return t.Measure == core.MeasureFit })
}

func (c *Controller) fitPools(ctx context.Context, _ loop.Due) (_ time.Duration, failures error) {
	for name, scaling := range state.Scalings.All(c.State.View()) {
		if measuresFit(&scaling.Spec) {
			failures = errors.Join(failures, c.fitPool(ctx, name, &scaling))
		}
	}
	return 0, failures
}

func (c *Controller) fitPool(ctx context.Context, name string, scaling *core.Scaling) error {
	var needsMore bool
	meta := core.VerbServiceUpdate.By(admission.Autoscaler, "the room in its machines has changed")
	_, err := c.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		pool, exists := state.Services.Get(tx, name)
		if !exists || pool.Deleting {
			return nil
		}

		fit := core.PoolFit{Count: pool.Count, Since: c.Now().UTC().Round(0)}
		fit.Wants, fit.Why = planning.Fit(tx, &pool)
		needsMore = fit.Wants > fit.Count
		if was := pool.Fit; was != nil && was.Count == fit.Count && was.Wants == fit.Wants {
			if was.Why == fit.Why {
				return nil
			}
			fit.Since = was.Since
		}
		pool.Fit = &fit
		state.Services.Put(tx, name, pool)
		return nil
	})
	if err != nil || !needsMore || scaling.Spec.Out.Window > 0 {
		return err
	}

	view := c.State.View()
	t := &turn{Controller: c, view: view, at: c.Now(), between: true, rooms: rooms{view: view}}
	if d, seq, ok := t.decide(ctx, newService(scaling)); ok && adds(view, &d) {
		t.execute(ctx, d, seq)
	}
	return nil
}

// fitReading returns the reading of the measure fit at a time. Before the stored fit began, and while it is about
// another count, nothing speaks for fewer machines.
func fitReading(pool *core.Service, at time.Time) scale.Reading {
	reading := scale.Reading{Load: float64(pool.Count), Instances: pool.Count, Note: "its count has just changed"}
	if fit := pool.Fit; fit != nil && fit.Count == pool.Count {
		reading.Note = fit.Why
		if fit.Wants > fit.Count || !at.Before(fit.Since) {
			reading.Load = float64(fit.Wants)
		}
	}
	return reading
}
