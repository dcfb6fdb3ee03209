package tasks

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"
	"github.com/instarhq/instar/core/platform/identity"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// The run of a command in a serving instance is stored before the command starts. The node of the instance reports its
// start and its result. The loop only ends a run that will get no result.

// connectPatience is how long such a run waits for its client.
const connectPatience = time.Minute

// OpenExec stores a command for a serving instance, and returns its run. The client is connected to the node via.
func (c *Commands) OpenExec(
	ctx context.Context, meta core.Meta, service, via string, exec core.Exec,
) (core.TaskRun, error) {
	if len(exec.Command) == 0 || exec.Command[0] == "" {
		return core.TaskRun{}, core.Errorf(core.CodeInvalid, "the command is empty").WithHint("instar exec %s -- sh", service)
	}

	name := runName(meta)
	_, err := c.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		if err := state.CheckLevel(tx, "instar exec", core.LevelKeeping); err != nil {
			return err
		}
		inst, err := chooseInstance(tx, service, exec.Instance)
		if err != nil {
			return err
		}
		if !admission.DriverCan(tx, inst.Driver, sdk.CapExec) {
			return core.Errorf(core.CodeUnsupported, "the compute driver %s runs no commands in serving instances", inst.Driver).
				WithObject(core.KindService, service).WithHint("use a new instance: instar run %s -- COMMAND", service)
		}
		rev, _ := state.Revisions.Get(tx, core.RevisionID(service, inst.Revision))
		if err := admission.CheckTaskOfCopy(tx, service, &rev.Spec, core.SessionTask); err != nil {
			return err
		}

		if err := admission.CheckPoolAccess(identity.CallerOf(ctx), "run commands in", service, &rev.Spec); err != nil {
			return err
		}

		now, chosen := c.Now().UTC().Round(0), exec
		chosen.Instance = inst.ID
		run := core.TaskRun{
			Format: core.Format, Service: service, Task: core.ExecTask, Run: name, Revision: inst.Revision,
			By: meta.Principal, Exec: &chosen, Timeout: core.Duration(maxSession), Created: now,
			State: core.TaskWaiting, Attempts: []core.TaskAttempt{{Node: via, Begun: now}},
		}
		state.TaskRuns.Put(tx, run.ID(), run)
		return nil
	})
	if err != nil {
		return core.TaskRun{}, err
	}
	return state.TaskRuns.Find(c.State.View(), core.TaskRunID(service, core.ExecTask, name))
}

// chooseInstance returns the named instance of a service, or else one of its active revision, if possible a healthy
// one.
func chooseInstance(r state.Reader, service, named string) (chosen core.Instance, _ error) {
	svc, ok := state.Services.Get(r, service)
	if !ok || svc.Deleting {
		return chosen, state.ErrNoService(service)
	}

	for _, inst := range planning.Instances(r, service, svc.Count) {
		serves := inst.Revision == svc.Active && inst.Desired == core.DesiredRun
		isMeant := inst.ID == named || named == "" && serves
		node, _ := state.NodeStatuses.Get(r, inst.Node)
		answers := node.State != core.NodeUnreachable && node.State != core.NodeDown
		if !isMeant || !answers || inst.Status.Phase != core.InstanceRunning {
			continue
		}
		chosen = inst.Instance
		if inst.Status.Healthy {
			break
		}
	}
	if chosen.ID != "" {
		return chosen, nil
	}

	what := "serving instance"
	if named != "" {
		what = "running instance " + named
	}
	return chosen, core.Errorf(core.CodeConflict, "service %q has no %s on a reachable node", service, what).
		WithObject(core.KindService, service).WithHint("`instar instance list %s` lists its instances", service)
}

// followConnection ends the run of such a command, or of a forwarded port, if it must end or will get no result. Its
// node then kills the command, or closes the port.
func (s *step) followConnection(run *core.TaskRun) {
	if run.State.Over() {
		return
	}
	run.Attempts = slices.Clone(run.Attempts) // the view keeps its own
	a := run.Attempt()

	reporter := state.ReporterOf(s.tx, run)
	node, _ := state.NodeStatuses.Get(s.tx, reporter)
	daemon, _ := state.Nodes.Get(s.tx, reporter)
	deadline := run.Created.Add(run.Timeout.Std())
	if run.State == core.TaskWaiting {
		deadline = run.Created.Add(connectPatience)
	}

	switch {
	case run.Cancel != "":
		a.Result = &core.TaskResult{State: core.TaskCancelled, Message: run.Cancel}
	case reporter == "":
		s.interrupt(a, "its instance is gone")
	case node.State == core.NodeDown:
		s.interrupt(a, "node "+reporter+" is "+node.Text())
	case run.State == core.TaskRunning && daemon.Started.After(a.Running):
		s.interrupt(a, "instard on node "+reporter+" was restarted")
	case s.now.Before(deadline):
		s.wakeAt(deadline)
		return
	case run.State == core.TaskWaiting:
		a.Result = &core.TaskResult{State: core.TaskCancelled, Message: "not started: its client has not connected"}
	default:
		s.interrupt(a, "it did not end within "+run.Timeout.String())
	}
	a.Ended, run.Ended, run.State = s.now, s.now, a.Result.State
}
