package scaling

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/scale"
	"github.com/instarhq/instar/core/state"
)

// Measures returns the measurements of services on all nodes, within a period.
type Measures interface {
	// Load returns the measurements of some services; nil: of all.
	Load(ctx context.Context, services []string, from, to time.Time) (measure.Load, error)
}

// Queries sends queries to metrics drivers.
type Queries interface {
	// Number returns the value of a query at a time.
	Number(ctx context.Context, measured core.Measured, at time.Time) (float64, error)
	// Query returns all series within a period.
	Query(ctx context.Context, q core.MetricsQuery) (core.MetricsAnswer, error)
}

// Feature has the commands and the loops of automatic scaling. All fields are required.
type Feature struct {
	State    *state.State
	Engine   *deploy.Engine
	Measures Measures
	Queries  Queries
	Now      func() time.Time
	Logger   hclog.Logger
}

// Override suspends the automatic scaling of a service for a while, with count instances; nil: the current number. A
// later override replaces it.
func (f *Feature) Override(
	ctx context.Context, meta core.Meta, service string, count *int, lasts time.Duration,
) (core.Applied, error) {
	if lasts <= 0 {
		return core.Applied{}, core.Errorf(core.CodeInvalid, "%s is not a valid duration of an override (example: 2h)",
			lasts).WithObject(core.KindScaling, service)
	}
	return f.overrideWith(ctx, meta, service, func(s *core.Scaling, view *rollout.View) (int, error) {
		now := f.Now().UTC().Round(0)
		s.Override = &core.ScaleOverride{
			Count: count, Since: now, Until: now.Add(lasts), By: meta.Principal, Reason: meta.Reason,
		}
		if count == nil {
			return view.Service.Count, nil
		}
		if b := scale.BoundsAt(&s.Spec, now); b.Clamp(*count) != *count {
			return 0, core.Errorf(core.CodeInvalid, "service %q cannot have %d instances: its bounds are %d to %d",
				service, *count, b.Min, b.Max).
				WithObject(core.KindScaling, service).WithHint("change min or max in its scale block, and apply it")
		}
		return *count, nil
	})
}

// Resume ends an override early. Without an override nothing changes.
func (f *Feature) Resume(ctx context.Context, meta core.Meta, service string) (core.Applied, error) {
	return f.overrideWith(ctx, meta, service, func(s *core.Scaling, view *rollout.View) (int, error) {
		s.Override = nil
		return view.Service.Count, nil
	})
}

// overrideWith changes the override of a service and its count in one transaction.
func (f *Feature) overrideWith(
	ctx context.Context, meta core.Meta, service string, edit func(*core.Scaling, *rollout.View) (int, error),
) (core.Applied, error) {
	applied, err := f.Engine.UpdateService(ctx, meta, service, func(c *deploy.ServiceTx) (rollout.Change, error) {
		tx, view := c.Tx, c.View
		s, exists := state.Scalings.Get(tx, service)
		if !exists {
			return rollout.Change{}, core.Errorf(core.CodeConflict, "service %q has no automatic scaling", service).
				WithObject(core.KindService, service).
				WithHint("declare it with a scale block, or set its count with `instar service scale %s COUNT`", service)
		}
		before := s
		count, err := edit(&s, view)
		if err != nil {
			return rollout.Change{}, err
		}
		if !reflect.DeepEqual(before, s) {
			state.Scalings.Put(tx, service, s)
		}
		return c.Scale(count)
	})
	applied.Rollouts = nil
	return applied, err
}

// Autoscale executes a decision of automatic scaling, and stores it in the same transaction. seq is the sequence number
// of the scaling settings that it is based on. If they or the service have changed since, the error is CodeConflict.
func (f *Feature) Autoscale(ctx context.Context, d core.ScaleDecision, seq uint64) error {
	meta := core.VerbServiceScale.By(admission.Autoscaler, d.Text)
	if d.Mode == core.ScaleObserves {
		meta = meta.WithVerb(core.VerbServiceScaleObserve)
	}
	_, err := f.Engine.UpdateService(ctx, meta, d.Service, func(c *deploy.ServiceTx) (rollout.Change, error) {
		tx, view := c.Tx, c.View
		if state.Scalings.Seq(tx, d.Service) != seq || view.Service.Count != d.From || view.Service.Deleting ||
			currentRolloutOf(view) != d.Basis.Rollout {
			return rollout.Change{}, core.Errorf(core.CodeConflict, "service %q has changed since %s",
				d.Service, d.At.Format(time.RFC3339)).
				WithObject(core.KindService, d.Service)
		}
		change, err := c.Scale(d.To)
		if err != nil {
			return change, err
		}
		d.Victims = removedInstances(view, change, f.Now())
		state.Decisions.Put(tx, d.Service, d)
		if d.Mode == core.ScaleObserves {
			return rollout.Change{Service: view.Service, Note: "only observed"}, nil
		}
		return change, nil
	})
	if err != nil {
		return fmt.Errorf("scale service %q from %d to %d: %w", d.Service, d.From, d.To, err)
	}
	return nil
}

// currentRolloutOf returns the id of the rollout in progress; empty: there is none.
func currentRolloutOf(view *rollout.View) string {
	if view.Rollout == nil || view.Rollout.Phase.Done() {
		return ""
	}
	return view.Rollout.ID()
}

// removedInstances returns the instances that the planner removes after a change.
func removedInstances(view *rollout.View, change rollout.Change, now time.Time) []string {
	runs := map[string]bool{}
	for i := range view.Instances {
		runs[view.Instances[i].ID] = view.Instances[i].Desired == core.DesiredRun
	}
	var out []string
	for _, inst := range rollout.Plan(view.With(change), now).Instances {
		if runs[inst.ID] && inst.Desired != core.DesiredRun {
			out = append(out, inst.ID)
		}
	}
	return out
}
