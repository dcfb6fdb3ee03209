package scaling

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/scale"
	"github.com/instarhq/instar/core/state"
)

// service caches the data of a service with automatic scaling.
type service struct {
	name    string
	since   time.Time      // when its scaling was declared
	span    time.Duration  // the length of its longest window
	asks    bool           // a target or step has a query
	samples []scale.Sample // oldest first
	limits  map[int]core.Resources
	loaded  *loaded       // since the last sample
	unmet   int           // instances that the last decision has left out for lack of room
	start   time.Duration // how long instances took to become healthy; 0: unknown
}

// loaded has the measurements of a service from all nodes.
type loaded struct {
	instances []*measure.Instance
	unserved  []measure.Rate
	missing   map[string]string
	err       error
}

func newService(s *core.Scaling) *service {
	asks := func(m core.Measured) bool { return m.Measure == core.MeasureQuery }
	return &service{
		name: s.Service, since: s.Since, span: scale.Span(&s.Spec), limits: map[int]core.Resources{},
		asks: slices.ContainsFunc(s.Spec.Targets, func(t core.ScaleTarget) bool { return asks(t.Measured) }) ||
			slices.ContainsFunc(s.Spec.Steps, func(t core.ScaleStep) bool { return asks(t.Measured) }),
	}
}

// last returns the time of the last sample, or the begin of the window.
func (s *service) last(at time.Time) time.Time {
	begin := at.Add(-s.span).Truncate(scale.Tick).Add(-scale.Tick)
	if n := len(s.samples); n > 0 && s.samples[n-1].At.After(begin) {
		return s.samples[n-1].At
	}
	return begin
}

// decide returns the decision for a service, and the sequence number of its scaling object; false if the service or its
// scaling does not exist any more.
func (t *turn) decide(ctx context.Context, s *service) (core.ScaleDecision, uint64, bool) {
	scaling, declared := state.Scalings.Get(t.view, s.name)
	svc, exists := state.Services.Get(t.view, s.name)
	if !declared || !exists || svc.Deleting || scaling.Since != s.since {
		return core.ScaleDecision{}, 0, false
	}
	if desired, _ := state.Revisions.Get(t.view, core.RevisionID(s.name, svc.Revision)); desired.Spec.EveryNode {
		return core.ScaleDecision{}, 0, false // a rollback has kept the scaling of a later declaration
	}
	in, start := input(t.view, &scaling, &svc, t.at)
	in.Samples = t.sample(ctx, s, &scaling, svc.Count)
	d := scale.Decide(in)
	needed := d.To
	if more := d.To - d.From; more > 0 {
		in.Room = t.rooms.find(&svc, more)
		if in.Room != nil {
			d = scale.Decide(in)
		}
	}
	s.unmet = 0
	if d.Mode != core.ScaleObserves {
		s.unmet = needed - d.To
	}
	d.Start = cmp.Or(core.Duration(s.start), start)
	return d, state.Scalings.Seq(t.view, s.name), true
}

// input returns the part of a decision's input that is stored, and the start time of instances in the last decision.
func input(
	r state.Reader, scaling *core.Scaling, svc *core.Service, at time.Time,
) (in *scale.Input, start core.Duration) {
	in = &scale.Input{
		Scaling: *scaling, At: at, Count: svc.Count, Waiting: svc.Count == 0 && state.RequestsWait(r, svc.Name),
	}
	if last, made := state.Decisions.Get(r, svc.Name); made && last.Mode == core.ScaleActs && last.Basis != nil {
		in.Changes = append(slices.Clip(last.Basis.Changes), core.ScaleChange{At: last.At, By: last.To - last.From})
		start = last.Start
		if last.Basis.Waiting {
			in.Woken = last.At
		}
	}
	if newest, ok := state.Rollouts.Get(r, core.RolloutID(svc.Name, svc.Rollouts)); ok && !newest.Phase.Done() {
		in.Rollout = newest.ID()
	}
	return in, start
}

// sample adds the samples since the last tick, and returns those within the windows. Between two ticks it returns one
// more, which is not kept, so that the samples do not depend on the leader.
func (t *turn) sample(ctx context.Context, s *service, scaling *core.Scaling, count int) []scale.Sample {
	from := s.last(t.at)
	p := t.population(s, scaling)
	p.Count = count
	if pool, _ := state.Services.Get(t.view, s.name); pool.Fit != nil {
		p.Fit = func(at time.Time) scale.Reading { return fitReading(&pool, at) }
	}
	s.start = cmp.Or(scale.StartTime(p.Instances), s.start)
	p.Number = func(m *core.Measured, at time.Time) (float64, error) { return t.sources.query(ctx, m, at) }
	if s.loaded == nil || s.loaded.err != nil {
		p.Gaps = append(p.Gaps, scale.Gap{Until: t.at, Reason: "no node was asked"})
	}
	if t.between {
		p.Number = func(*core.Measured, time.Time) (float64, error) { return 0, errNotQueried }
		s.loaded = nil
		return append(slices.Clip(s.samples), p.At(t.at))
	}
	for at := from.Add(scale.Tick); !at.After(t.at); at = at.Add(scale.Tick) {
		s.samples = append(s.samples, p.At(at))
	}
	for len(s.samples) > 0 && s.samples[0].At.Before(t.at.Add(-s.span)) {
		s.samples = s.samples[1:]
	}
	s.loaded = nil
	return s.samples
}

// population joins the stored instances with their measurements.
func (t *turn) population(s *service, scaling *core.Scaling) *scale.Population {
	p := &scale.Population{Spec: &scaling.Spec, Serving: serving(t.view, s.name)}
	points := map[string]*measure.Instance{}
	if s.loaded != nil {
		for _, inst := range s.loaded.instances {
			points[inst.ID] = inst
		}
		p.Gaps = append(t.gaps(s.loaded.missing), unservedGaps(s.loaded.unserved)...)
	}
	for id, inst := range state.Instances.By(t.view, state.ByService, s.name) {
		status, _ := state.InstanceStatuses.Get(t.view, id)
		known := scale.Instance{Revision: inst.Revision, Limits: s.limitsOf(t.view, inst.Revision)}
		if inst.Desired == core.DesiredRun && !status.Phase.Over() {
			known.Created, known.Healthy = inst.Created, status.HealthySince
		}
		if measured := points[id]; measured != nil {
			known.Points = measured.Points
			delete(points, id)
		}
		p.Instances = append(p.Instances, known)
	}
	for _, id := range slices.Sorted(maps.Keys(points)) { // instances that are gone now
		revision := points[id].Revision
		p.Instances = append(p.Instances, scale.Instance{
			Revision: revision, Limits: s.limitsOf(t.view, revision), Points: points[id].Points,
		})
	}
	p.WarmUp = scale.WarmUp(&scaling.Spec, p.Instances)
	return p
}

// limitsOf returns the resources of a revision's instances.
func (s *service) limitsOf(r state.Reader, revision int) core.Resources {
	limits, known := s.limits[revision]
	if !known {
		rev, _ := state.Revisions.Get(r, core.RevisionID(s.name, revision))
		limits = rev.Spec.Resources
		s.limits[revision] = limits
	}
	return limits
}

// gaps returns the periods without data of a node. The gap of a node that is down ends when its instances were
// replaced.
func (t *turn) gaps(missing map[string]string) []scale.Gap {
	var gaps []scale.Gap
	for _, node := range slices.Sorted(maps.Keys(missing)) {
		gap := scale.Gap{Until: t.at, Reason: node + " did not answer"}
		if status, ok := state.NodeStatuses.Get(t.view, node); ok && status.State == core.NodeDown {
			gap.Until = status.Since
		}
		if state.IsRemoved(t.view, node) {
			continue
		}
		gaps = append(gaps, gap)
	}
	return gaps
}

// unservedGaps returns the period in which requests reached no instance. The load of the instances was too low then.
func unservedGaps(rates []measure.Rate) []scale.Gap {
	for _, rate := range slices.Backward(rates) {
		if rate.PerSecond > 0 {
			return []scale.Gap{{Until: rate.At.Add(scale.Tick - measure.Step), Reason: "requests reached no instance"}}
		}
	}
	return nil
}

// canaryServing says when a rollout's canary had a part of the traffic. After a switch the new revision has all of it.
// In an environment, the canary of a caller also sends requests to the new revision.
func canaryServing(r *core.Rollout) (out []scale.Serving) {
	for _, entry := range r.History {
		isCalled := r.Environment != nil && r.From != 0 && entry.Phase == core.RolloutVerifying
		if (entry.Phase == core.RolloutCanary || isCalled) && len(out) == 0 {
			out = append(out, scale.Serving{Since: entry.At, Revisions: []int{r.From}, Canary: r.To})
		}
	}
	if len(out) > 0 && r.SwitchedAt.IsZero() && r.Phase.Over() {
		out = append(out, scale.Serving{Since: r.EndedAt, Revisions: []int{r.From}})
	}
	return out
}

// serving says which revisions have had the traffic since when, from the rollouts that the store still has.
func serving(r state.Reader, service string) []scale.Serving {
	var rollouts []core.Rollout
	for _, one := range state.Rollouts.By(r, state.ByService, service) {
		rollouts = append(rollouts, one)
	}
	slices.SortFunc(rollouts, func(a, b core.Rollout) int { return cmp.Compare(a.Number, b.Number) })
	var out []scale.Serving
	for i := range rollouts {
		one := &rollouts[i]
		out = append(out, canaryServing(one)...)
		if one.SwitchedAt.IsZero() {
			continue
		}
		if len(out) == 0 && one.From != 0 {
			out = append(out, scale.Serving{Revisions: []int{one.From}})
		}
		if one.Rolling != nil {
			both := append([]int{one.From, one.To}, one.Others...)
			out = append(out, scale.Serving{Since: one.SwitchedAt, Revisions: both})
			if one.Phase.Good() || !one.ConfirmedAt.IsZero() && one.Phase == core.RolloutBaking {
				out = append(out, scale.Serving{Since: one.ConfirmedAt, Revisions: []int{one.To}})
			}
		} else {
			out = append(out, scale.Serving{Since: one.SwitchedAt, Revisions: []int{one.To}})
		}
		for _, entry := range one.History {
			switch {
			case entry.Phase == core.RolloutRollingBack && one.Rolling == nil, entry.Phase == core.RolloutRolledBack:
				out = append(out, scale.Serving{Since: entry.At, Revisions: []int{one.From}})
			}
		}
	}
	return out
}
