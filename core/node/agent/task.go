package agent

import (
	"cmp"
	"context"
	"maps"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// isTask reports whether the instance runs a task. It differs from others in its command, and ends by itself.
func (w *worker) isTask() bool { return w.instance().Run != "" }

// asTask changes the spec of a service's instance into that of a task. A task gets no fixed ports, because an instance
// may already listen on them.
func asTask(r state.Reader, id string, spec *sdk.InstanceSpec) error {
	run, err := state.TaskRuns.Find(r, id)
	if err != nil {
		return err
	}
	spec.Command, spec.Terminal = run.Command, run.Terminal
	spec.Pipes = run.Pipes
	spec.Checks, spec.Overlaps = nil, false
	if run.Terminal && !run.Pipes {
		spec.Env = sessionEnv(spec.Env)
	}
	for i := range spec.Ports {
		spec.Ports[i].Number = 0
	}
	return nil
}

// sessionEnv adds the defaults of a terminal to the variables of a service. A session can have a terminal also if a
// script has opened it. Programs such as psql and git would then start a pager, and wait for a key.
func sessionEnv(service map[string]string) map[string]string {
	env := map[string]string{}
	maps.Copy(env, service)
	env["TERM"] = cmp.Or(env["TERM"], "xterm-256color")
	env["PAGER"] = cmp.Or(env["PAGER"], "cat")
	return env
}

// isSession reports whether the instance has a terminal. Its output is not stored.
func (w *worker) isSession() bool {
	run, ok := state.TaskRuns.Get(w.agent.view(), w.instance().Run)
	return ok && run.Terminal
}

// exited reports that the instance has ended by itself, and how.
func (w *worker) exited(ctx context.Context, exit *sdk.Exit) {
	if w.hasCompleted(exit) && ctx.Err() == nil {
		w.advance(core.InstanceRunning, func(s *core.InstanceStatus) {
			s.Completed, s.Healthy, s.Verified, s.HealthySince = true, true, true, s.Updated
			s.Addresses, s.IP, s.Unhealthy, s.Drift = nil, "", "", nil
		})
		return
	}

	failure := exitFailure(exit)
	if failure.Exit != nil && w.isTask() {
		w.mu.Lock()
		w.status.Exit = failure.Exit
		w.mu.Unlock()
	}

	failure.Message = w.withFence(failure.Message)
	w.fail(ctx, core.InstanceFailed, failure)
}

// hasCompleted reports whether the program of a service with may_complete has done its work.
func (w *worker) hasCompleted(exit *sdk.Exit) bool {
	inst := w.instance()
	revision, _ := state.Revisions.Get(w.agent.view(), core.RevisionID(inst.Service, inst.Revision))
	isSuccess := exit != nil && exit.Code == 0 && !exit.Interrupted
	return revision.Spec.MayComplete && isSuccess && !w.isTask() && !w.isShutDown()
}

// keepTaskOutput reads the last lines of a running task before it is destroyed, and returns a function that adds them
// to the status.
func (w *worker) keepTaskOutput(ctx context.Context) func(*core.InstanceStatus) {
	if !w.isTask() || !w.isServing() {
		return nil
	}
	lines := w.lastLines(ctx)
	return func(s *core.InstanceStatus) {
		if s.Failure == nil {
			s.Failure = &core.Failure{Message: "ended on request", Logs: lines}
			if s.Shutdown {
				s.Failure.Message = "its machine has shut down"
			}
		}
	}
}
