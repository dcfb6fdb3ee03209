package sandboxed

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/backup/drill"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

const (
	// maxFailures is how many instances of a service may fail before it does.
	maxFailures = 3
	// uncheckedFor is how long an instance without health checks must run.
	uncheckedFor = 5 * time.Second
	// placeLimit is the time in which a service must get an instance.
	placeLimit = time.Minute
	// routeLimit is the longest wait for the routes to a healthy instance. A check that needs one fails afterwards.
	routeLimit = 20 * time.Second
	// lastLines is the length of the output in a failure.
	lastLines = 10
)

// start is a service on its way to a healthy instance.
type start struct {
	*drill.Service
	awaited  []string
	began    time.Time // zero: it waits for others
	failures int       // of instances, so far
	excused  int       // those of them that do not count
	instance string    // that serves; empty: none yet
}

func (s *start) isPending() bool { return s != nil && s.IsOpen() && s.instance == "" }

// startAll gives each open service of a plan a healthy instance, or an outcome.
func (r *run) startAll(ctx context.Context, plan drill.Plan, say func(string)) (map[string]*start, error) {
	all := map[string]*start{}
	for _, s := range plan.Open() {
		all[s.Service] = &start{Service: s, awaited: plan.Awaited(s)}
	}

	return all, until(ctx, func() bool {
		var pending []string
		for _, open := range plan.Open() {
			s := all[open.Service]
			switch {
			case !s.isPending():
				continue
			case s.began.IsZero():
				r.begin(ctx, s, plan, all)
			default:
				r.observe(ctx, s, all)
			}
			pending = append(pending, open.Service)
		}

		if len(pending) > 0 {
			say("starting " + english.Some(pending, 5))
		}
		return len(pending) == 0
	})
}

// begin asks for the instance of a service, when those serve that it waits for.
func (r *run) begin(ctx context.Context, s *start, plan drill.Plan, all map[string]*start) {
	for _, name := range s.awaited {
		hasNotStarted := plan[name].Outcome == core.DrillFailed || all[name] != nil && !plan[name].IsOpen()
		if hasNotStarted {
			s.Skip("it needs " + name + ", which has not started")
		}
		if hasNotStarted || all[name].isPending() {
			return
		}
	}

	s.began = time.Now()
	_, err := r.State.Update(ctx, drill.Meta, func(tx *state.Tx) error {
		svc, _ := state.Services.Get(tx, s.Service.Service)
		svc.Count, svc.Backoff = 1, nil
		state.Services.Put(tx, svc.Name, svc)

		// The others serve, or never will.
		id := core.RevisionID(svc.Name, svc.Active)
		revision, _ := state.Revisions.Get(tx, id)
		revision.Spec = plan.TameSpec(r.Drivers, revision.Spec, "")
		state.Revisions.Put(tx, id, revision)
		return nil
	})
	if err != nil {
		s.Fail(core.Failure{Message: err.Error()})
	}
}

// observe looks whether a service serves, or has failed for good.
func (r *run) observe(ctx context.Context, s *start, all map[string]*start) {
	v := r.State.View()
	svc, _ := state.Services.Get(v, s.Service.Service)
	status := currentInstance(v, &svc)
	if lag := state.WhyMemberLags(v, svc.Name); status.Healthy && lag != "" {
		status.Healthy, status.Unhealthy = false, lag
	}
	if status.Healthy {
		age := time.Since(status.HealthySince)
		isSteady := len(s.Spec.Health) > 0 || age > uncheckedFor
		if isSteady && (age > routeLimit || isRouted(v, &svc)) {
			s.instance, s.ServedAfter = status.ID, since(r.Began)
		}
		return
	}

	backoff := cmp.Or(svc.Backoff, &core.Backoff{})
	last := cmp.Or(backoff.Last, &core.Failure{Message: backoff.Reason})
	s.failures = backoff.Failures

	// Many programs exit while a service that they call is still starting.
	isStarting := func(name string) bool { return all[name].isPending() && all[name].isOnFirstAttempt() }
	if slices.ContainsFunc(drill.Needs(&s.Spec), isStarting) {
		s.excused = s.failures
	}

	limit := max(s.Spec.Rollout.ProgressDeadline, s.Spec.Rollout.StartDeadline).Std()
	if status.ID == "" && s.failures == 0 {
		limit = placeLimit
	}
	isLate := time.Since(s.began) > limit
	switch {
	case last.Permanent, s.failures-s.excused >= maxFailures, isLate && s.failures > 0:
		s.Fail(*last)
	case isLate:
		view, _ := r.api.Service(ctx, svc.Name, 0) // it only adds a reason
		why := cmp.Or(status.Unhealthy, view.Waiting, "its instance does not start")
		s.Fail(r.failureOf(ctx, status.ID, fmt.Sprintf("it is not healthy after %s: %s", limit, why)))
	}
}

func (s *start) isOnFirstAttempt() bool { return !s.began.IsZero() && s.failures == 0 }

// currentInstance returns the status of the instance that should serve; without an ID, there is none.
func currentInstance(v *state.View, svc *core.Service) core.InstanceStatus {
	for id, inst := range state.Instances.By(v, state.ByService, svc.Name) {
		status, _ := state.InstanceStatuses.Get(v, id)
		if inst.Revision == svc.Active && inst.Desired == core.DesiredRun && !status.Phase.Over() {
			status.ID = id
			return status
		}
	}
	return core.InstanceStatus{}
}

// isRouted reports whether the routes and links of a service lead to an instance.
func isRouted(v *state.View, svc *core.Service) bool {
	for name, route := range state.Routes.By(v, state.ByService, svc.Name) {
		isOnlyName := route.Spec.Link != nil && route.Spec.Port == "" // that of a worker, which never gets an endpoint
		if route.Removed || isOnlyName {
			continue
		}
		if !slices.ContainsFunc(route.Pools, func(p core.Pool) bool { return len(p.Endpoints) > 0 }) {
			return false
		}

		isCarried := route.Spec.Link != nil // a node opens links only for its callers
		for _, status := range state.RouteStatuses.By(v, state.ByParent, name) {
			if status.Generation < route.Generation {
				return false
			}
			isCarried = true
		}
		if !isCarried {
			return false
		}
	}
	return true
}

// failureOf adds the last lines of an instance to a message.
func (r *run) failureOf(ctx context.Context, instance, message string) core.Failure {
	failure := core.Failure{Message: message}
	for line, err := range r.api.Logs(ctx, instance, false, lastLines) {
		if err != nil {
			break
		}
		failure.Logs = append(failure.Logs, line.Text)
	}
	return failure
}
