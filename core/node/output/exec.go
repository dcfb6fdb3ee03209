package output

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/targets"
	"github.com/instarhq/instar/sdk"
)

// recordPatience is how long a node tries to read or write the run of a command.
const recordPatience = 20 * time.Second

// Exec implements deployapi.Output.
func (s *Source) Exec(
	ctx context.Context, run *core.TaskRun, in <-chan core.ExecInput, out func(core.ExecOutput) error,
) error {
	inst, err := state.Instances.Find(s.State.View(), instanceOf(run))
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		ended, err := s.awaitRun(ctx, run.ID(), func(r *core.TaskRun) bool { return r.State.Over() })
		if err == nil && ended.Result().Code == nil { // with a status, the last output may still be on its way
			cancel(errors.New(ended.Result().Message))
		}
	}()

	if inst.Node != s.Node && s.Mesh != nil {
		err = s.execRemote(ctx, inst.Node, run, in, out)
	} else {
		err = s.execHere(ctx, &inst, run, in, out)
	}
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("node %s has ended it: %w", s.Node, context.Cause(ctx))
	}
	return err
}

// instanceOf returns the instance of a command, or of a session that has started.
func instanceOf(run *core.TaskRun) string {
	if run.Exec != nil {
		return run.Exec.Instance
	}
	return run.Attempt().Instance
}

// awaitRun waits until this node has a run in some state.
func (s *Source) awaitRun(ctx context.Context, id string, is func(*core.TaskRun) bool) (core.TaskRun, error) {
	watch := s.State.Watch()
	defer watch.Stop()
	for {
		if run, ok := state.TaskRuns.Get(s.State.View(), id); ok && is(&run) {
			return run, nil
		}
		select {
		case <-watch.Changed():
			watch.Take()
		case <-ctx.Done():
			return core.TaskRun{}, ctx.Err()
		}
	}
}

// execHere runs the command in an instance of this node, between the records of its start and its result.
func (s *Source) execHere(
	ctx context.Context, inst *core.Instance, run *core.TaskRun, in <-chan core.ExecInput, out func(core.ExecOutput) error,
) error {
	if err := targets.CheckNotPaused(s.State.View(), inst); err != nil {
		return err
	}
	driver, err := s.Host.Compute(inst.Driver, inst.Target)
	if err != nil {
		return err
	}
	executor, ok := driver.(sdk.Executor)
	if !ok {
		return core.Errorf(core.CodeUnsupported, "the driver %s runs no commands in instances", inst.Driver)
	}
	execute := func(req sdk.ExecRequest) (int, error) {
		return executor.Exec(ctx, req, inputForDriver(ctx, in),
			execWriter(func(data []byte) error { return out(core.ExecOutput{Stdout: data}) }),
			execWriter(func(data []byte) error { return out(core.ExecOutput{Stderr: data}) }))
	}

	// A session has an instance of its own, whose agent records its start and its result.
	if run.Pipes {
		if _, err := execute(sdk.ExecRequest{ID: inst.ID, Attach: true}); err != nil {
			return driverhost.Error(err)
		}
		return out(core.ExecOutput{Exit: &core.Exit{}})
	}

	if err := s.reportExec(ctx, run.ID(), nil); err != nil {
		return err
	}
	code, err := execute(sdk.ExecRequest{
		ID: inst.ID, Command: run.Exec.Command, User: run.Exec.User, Terminal: run.Exec.Terminal,
	})
	if err != nil && ctx.Err() != nil {
		err = errors.New("the client has disconnected")
	}

	// The check and the record do not depend on the client.
	ctx = context.WithoutCancel(ctx)
	warnings := checkDrift(ctx, driver, inst.ID)
	if err := s.reportExec(ctx, run.ID(), new(resultOf(code, err, warnings))); err != nil {
		warnings = append(warnings, fmt.Sprintf("the audit log has the command, but not its result: %v", err))
	}
	if err != nil {
		return driverhost.Error(err)
	}
	return out(core.ExecOutput{Exit: &core.Exit{Code: code}, Warnings: warnings})
}

// inputForDriver converts the input. Only its declared end closes the result, never a lost connection.
func inputForDriver(ctx context.Context, in <-chan core.ExecInput) <-chan sdk.TerminalInput {
	converted := make(chan sdk.TerminalInput)
	go func() {
		for next := (core.ExecInput{}); !next.End; {
			select {
			case next = <-in:
			case <-ctx.Done():
				return
			}
			select {
			case converted <- sdk.TerminalInput{Data: next.Data, Rows: next.Rows, Columns: next.Columns}:
			case <-ctx.Done():
				return
			}
		}
		close(converted)
	}()
	return converted
}

type execWriter func([]byte) error

// Write implements io.Writer.
func (w execWriter) Write(data []byte) (int, error) { return len(data), w(data) }

// checkDrift returns a warning if an instance has drifted. The agent learns that from the driver.
func checkDrift(ctx context.Context, driver sdk.Compute, id string) []string {
	switch seen, err := driver.Inspect(ctx, id); {
	case err != nil:
		return []string{fmt.Sprintf("instance %s could not be checked for drift: %v", id, err)}
	case seen.Drift != nil && len(seen.Drift.Changes) > 0:
		return []string{fmt.Sprintf("instance %s has drifted, and will be replaced: %s", id, seen.Drift.Changes[0])}
	}
	return nil
}

func resultOf(code int, failure error, warnings []string) core.TaskResult {
	result := core.TaskResult{State: core.TaskSucceeded, Code: &code, Message: fmt.Sprintf("exited with status %d", code)}
	switch {
	case failure != nil:
		result = core.TaskResult{State: core.TaskInterrupted, Message: fmt.Sprintf("interrupted: %v", failure)}
	case code != 0:
		result.State = core.TaskFailed
	}
	result.Message = strings.Join(append([]string{result.Message}, warnings...), "; ")
	return result
}
