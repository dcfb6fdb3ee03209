package sandboxed

import (
	"cmp"
	"context"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/feature/backup/drill"
	"github.com/instarhq/instar/core/node/agent/smoke"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// examine starts and checks the open services of a plan, and returns those that run. record gets the results so far, so
// that a drill that is killed has them.
func (r *run) examine(
	ctx context.Context, plan drill.Plan, stage string, record func([]core.ServiceDrill),
) (running []string, err error) {
	defer func() { record(plan.Results()) }()
	say := func(text string) {
		record(plan.Results())
		_ = r.emit(drill.Event{Progress: stage + text + describeFailed(plan), Report: &r.report}) // as in run.say
	}

	all, err := r.startAll(ctx, plan, say)
	if err != nil {
		return nil, err
	}
	for _, s := range plan.Open() {
		say("checking " + s.Service)
		r.notePrograms(all[s.Service])
		r.runSmokeChecks(ctx, all[s.Service])
		r.runTasks(ctx, s)
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}

	for name, s := range all {
		r.confirmAlive(s)
		if s.IsOpen() {
			running = append(running, name)
		}
		conclude(s.Service, func(name string) bool { return all[name] == nil })
	}
	return running, nil
}

func describeFailed(plan drill.Plan) string {
	var names []string
	for _, s := range plan.Results() {
		if s.Outcome == core.DrillFailed {
			names = append(names, s.Service)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return " (failed: " + english.Some(names, 5) + ")"
}

func (r *run) runSmokeChecks(ctx context.Context, s *start) {
	for _, check := range s.Spec.Rollout.Smoke {
		route, _ := state.Routes.Get(r.State.View(), check.Route)
		if err := smoke.Run(ctx, &smoke.Check{SmokeCheck: check, Route: route.Spec}); err != nil {
			s.Fail(r.failureOf(ctx, s.instance, "smoke check: "+err.Error()))
			return
		}
	}
}

func (r *run) runTasks(ctx context.Context, s *drill.Service) {
	for _, task := range s.Spec.DrillTasks() {
		if !s.IsOpen() || s.IsEmpty {
			return
		}
		if result := r.runTask(ctx, s.Service, task); result.State != core.TaskSucceeded {
			s.Fail(core.Failure{Message: "task " + task + ": " + result.Message, Logs: result.Logs})
		}
	}
}

func (r *run) runTask(ctx context.Context, service, task string) core.TaskResult {
	begun, err := r.api.RunTask(ctx, client.Write{}, service, task)
	if err != nil {
		return core.TaskResult{Message: err.Error()}
	}

	var current core.TaskRun
	err = until(ctx, func() bool {
		current, _ = state.TaskRuns.Get(r.State.View(), begun.ID())
		return current.State.Over()
	})
	if err != nil {
		return core.TaskResult{Message: err.Error()}
	}
	return current.Result()
}

// confirmAlive fails a service whose instance has not outlived the checks.
func (r *run) confirmAlive(s *start) {
	v := r.State.View()
	status, _ := state.InstanceStatuses.Get(v, s.instance)
	if status.Healthy {
		return
	}

	svc, _ := state.Services.Get(v, s.Service.Service)
	last := cmp.Or(svc.Backoff, &core.Backoff{}).Last
	failure := *cmp.Or(status.Failure, last, &core.Failure{Message: status.Unhealthy})
	failure.Message = "it did not stay healthy: " + failure.Message
	s.Fail(failure)
}

// conclude gives a service its final outcome. One without data is not blamed for a service that the drill lacks.
func conclude(s *drill.Service, isAbsent func(service string) bool) {
	absent := slices.DeleteFunc(drill.Needs(&s.Spec), func(name string) bool { return !isAbsent(name) })
	if len(absent) > 0 && s.Outcome != core.DrillUntested {
		s.Note("it ran without " + english.Some(absent, 5))
	}

	switch {
	case s.IsEmpty:
		s.Outcome, s.Failure = core.DrillUntested, &core.Failure{Message: "no backup has its data"}
	case s.Outcome == core.DrillFailed && len(absent) > 0 && len(s.Spec.Volumes) == 0:
		s.Outcome, s.Failure.Logs = core.DrillUntested, nil
	case !s.IsOpen():
	case len(s.Spec.DrillTasks()) > 0:
		s.Outcome = core.DrillPassed
	default:
		s.Outcome = core.DrillStarted
	}
}
