package deploy

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/scale"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// autoscaler is the principal of automatic scaling.
const autoscaler = "autoscaler"

// PutScaling stores the scaling settings of a service, in the transaction that declares the service. nil deletes them, and the service keeps its count.
// An override stays. PutScaling reports whether anything has changed.
func PutScaling(tx *state.Tx, service string, spec *core.ScaleSpec, now time.Time) bool {
	was, exists := state.Scalings.Get(tx, service)
	switch {
	case spec == nil:
		state.Scalings.Delete(tx, service)
		state.Decisions.Delete(tx, service)
		return exists
	case exists && reflect.DeepEqual(was.Spec, *spec):
		return false
	}
	was.Format, was.Service, was.Spec, was.Since = core.Format, service, *spec, now.UTC().Round(0)
	state.Scalings.Put(tx, service, was)
	return true
}

// ScaledCount returns the count of a service that is declared with automatic scaling: its current count within the bounds. A new service begins with
// the minimum, or with one instance, because a revision must run to be verified.
func ScaledCount(r state.Reader, service string, spec *core.ScaleSpec, now time.Time) int {
	bounds := scale.BoundsAt(spec, now)
	switch svc, exists := state.Services.Get(r, service); {
	case !exists:
		return max(bounds.Min, 1)
	case spec.Mode == core.ScaleObserves:
		return svc.Count
	default:
		return bounds.Clamp(svc.Count)
	}
}

// Override suspends the automatic scaling of a service for a while, with count instances; nil: the current number. A later override replaces it.
func (o *Operations) Override(ctx context.Context, meta core.Meta, service string, count *int, lasts time.Duration) (core.Applied, error) {
	if lasts <= 0 {
		return core.Applied{}, core.Errorf(core.CodeInvalid, "%s is not a valid duration of an override (example: 2h)", lasts).WithObject(core.KindScaling, service)
	}
	return o.overrideWith(ctx, meta, service, func(s *core.Scaling, view *rollout.View) (int, error) {
		now := o.now().UTC().Round(0)
		s.Override = &core.ScaleOverride{Count: count, Since: now, Until: now.Add(lasts), By: meta.Principal, Reason: meta.Reason}
		if count == nil {
			return view.Service.Count, nil
		}
		if b := scale.BoundsAt(&s.Spec, now); b.Clamp(*count) != *count {
			return 0, core.Errorf(core.CodeInvalid, "service %q cannot have %d instances: its bounds are %d to %d", service, *count, b.Min, b.Max).
				WithObject(core.KindScaling, service).WithHint("change min or max in its scale block, and apply it")
		}
		return *count, nil
	})
}

// Resume ends an override early. Without an override nothing changes.
func (o *Operations) Resume(ctx context.Context, meta core.Meta, service string) (core.Applied, error) {
	return o.overrideWith(ctx, meta, service, func(s *core.Scaling, view *rollout.View) (int, error) {
		s.Override = nil
		return view.Service.Count, nil
	})
}

// overrideWith changes the override of a service and its count in one transaction.
func (o *Operations) overrideWith(ctx context.Context, meta core.Meta, service string, edit func(*core.Scaling, *rollout.View) (int, error)) (core.Applied, error) {
	asked := &proposal{by: verbScale, requester: requesterOf(ctx, meta)}
	applied, err := o.verb(ctx, meta, service, func(tx *state.Tx, view *rollout.View) (rollout.Change, error) {
		s, exists := state.Scalings.Get(tx, service)
		if !exists {
			return rollout.Change{}, core.Errorf(core.CodeConflict, "service %q has no automatic scaling", service).
				WithObject(core.KindService, service).WithHint("declare it with a scale block, or set its count with `instar service scale %s COUNT`", service)
		}
		before := s
		count, err := edit(&s, view)
		if err != nil {
			return rollout.Change{}, err
		}
		if !reflect.DeepEqual(before, s) {
			state.Scalings.Put(tx, service, s)
		}
		return o.scaleTo(tx, view, count, asked)
	})
	applied.Rollouts, applied.Policies = nil, asked.verdicts
	return applied, err
}

// Autoscale executes a decision of automatic scaling, and stores it in the same transaction. seq is the sequence number of the scaling settings that it
// is based on. If they or the service have changed since, the error is CodeConflict.
func (o *Operations) Autoscale(ctx context.Context, d core.ScaleDecision, seq uint64) error {
	meta := core.Meta{Principal: autoscaler, Verb: "service.scale", Reason: d.Text}
	if d.Mode == core.ScaleObserves {
		meta.Verb = "service.scale.observe"
	}
	_, err := o.verb(ctx, meta, d.Service, func(tx *state.Tx, view *rollout.View) (rollout.Change, error) {
		if state.Scalings.Seq(tx, d.Service) != seq || view.Service.Count != d.From || view.Service.Deleting || currentRolloutOf(view) != d.Basis.Rollout {
			return rollout.Change{}, core.Errorf(core.CodeConflict, "service %q has changed since %s", d.Service, d.At.Format(time.RFC3339)).
				WithObject(core.KindService, d.Service)
		}
		asked := &proposal{by: verbAuto, requester: requesterOf(ctx, meta), plans: d.Mode == core.ScaleObserves}
		change, err := o.scaleTo(tx, view, d.To, asked)
		if err != nil {
			return change, err
		}
		d.Victims = removedInstances(view, change, o.now())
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

// completeDeclared fills in the settings that a declaration omits: scaling, patching and the count. The leader does that and not the client, so that no
// old client resets the count of automatic scaling. was has the current scaling settings.
func (o *Operations) completeDeclared(r state.Reader, declared *core.Declared) (d core.Declared, was *core.ScaleSpec, warning string) {
	d = *declared
	svc, exists := state.Services.Get(r, d.Name)
	if scaling, scales := state.Scalings.Get(r, d.Name); scales && exists {
		was = &scaling.Spec
		if d.Scale == nil && !d.NoScale {
			d.Scale = was
			if was.Mode == core.ScaleActs && !d.KeepCount && d.Count != svc.Count {
				warning = fmt.Sprintf("the count of %d is ignored: automatic scaling keeps the service at %d to %d instances", d.Count, was.Min, was.Max)
			}
		}
	}
	if patching, patched := state.Patchings.Get(r, d.Name); patched && exists && d.Patch == nil && !d.NoPatch {
		d.Patch = &patching.Spec
	}
	switch {
	case d.Scale != nil && d.Scale.Mode == core.ScaleActs:
		count := ScaledCount(r, d.Name, d.Scale, o.now())
		if !exists { // a service from a checkpoint starts with its former count
			bounds := scale.BoundsAt(d.Scale, o.now())
			count = max(count, bounds.Clamp(d.Count))
		}
		d.Count = count
	case d.KeepCount && exists:
		d.Count = svc.Count
	}
	if d.Spec.Single {
		d.Count = min(d.Count, 1)
	}
	return d, was, warning
}

// scalesItself reports whether automatic scaling sets the count of a service.
func scalesItself(r state.Reader, service string) bool {
	s, ok := state.Scalings.Get(r, service)
	return ok && s.Spec.Mode == core.ScaleActs
}

// checkEmpty refuses automatic scaling to 0 instances if it could not scale up again.
func checkEmpty(r state.Reader, p *proposal) error {
	for s := range p.changes {
		if s.scale == nil || !s.scale.CanBeEmpty() {
			continue
		}
		refused := func(reason, hint string) error {
			return core.Errorf(core.CodeInvalid, "service %q cannot be scaled to 0 instances: %s", s.name, reason).
				WithObject(core.KindService, s.name).WithHint("%s", hint)
		}
		for i := range s.spec.Routes {
			route := &s.spec.Routes[i]
			if !canHold(r, route.Driver) {
				return refused(fmt.Sprintf("without instances the requests of route %q must wait, and the traffic driver %s cannot hold them", route.Name, route.Driver),
					"set min = 1, or use a traffic driver that can, such as proxy")
			}
		}
		if len(s.spec.Routes) == 0 && !isCalled(r, p, s.name) && !slices.ContainsFunc(s.scale.Targets, func(t core.ScaleTarget) bool { return t.Measure == core.MeasureQuery }) {
			return refused("a service without instances has no measurements, except for a target with a query", "set min = 1")
		}
	}
	return nil
}

// canHold reports whether a traffic driver can hold requests, on every node that has it.
func canHold(r state.Reader, driver string) bool {
	return can(r, core.DriverTraffic, driver, sdk.CapHold)
}

// warnNotHeld warns of routes that refuse requests while the instance of a service is replaced.
func warnNotHeld(r state.Reader, s *core.Spec) (warnings []string) {
	if s.Rollout.Strategy != core.StrategyRecreate {
		return nil
	}
	for i := range s.Routes {
		if route := &s.Routes[i]; !canHold(r, route.Driver) {
			warnings = append(warnings, fmt.Sprintf("requests of route %q fail between the end of the old instance and the start of the new one: the traffic driver %s cannot hold them, unlike proxy",
				route.Name, route.Driver))
		}
	}
	return warnings
}
