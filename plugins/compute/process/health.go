package process

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"github.com/instarhq/instar/plugins/compute/process/launch"
	"github.com/instarhq/instar/sdk"
)

var _ sdk.HealthCommander = (*target)(nil)

// RunHealthCommand implements sdk.HealthCommander.
func (t *target) RunHealthCommand(
	ctx context.Context, spec sdk.InstanceSpec, timeout time.Duration,
) (sdk.HealthResult, error) {
	i, err := t.find(spec.ID)
	if err != nil {
		return sdk.HealthResult{}, err
	}
	if !i.running() || i.rec.Found {
		return sdk.HealthResult{}, sdk.NotFound("instance %s does not run, or its record is lost", spec.ID)
	}
	plan, err := i.planHealthCommand(spec)
	if err != nil {
		return sdk.HealthResult{Failure: "cannot start: " + err.Error()}, nil
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var output sdk.HealthOutput
	err = launch.RunBeside(limited, i.dir, plan, &output)
	result := sdk.HealthResult{Output: output.String()}
	var exit *exec.ExitError
	var stage *launch.StageError
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return sdk.HealthResult{}, context.Cause(ctx)
	case limited.Err() != nil:
		result.Failure = fmt.Sprintf("did not end within %s", timeout)
	case errors.As(err, &stage) && stage.Step == launch.StepExec:
		result.Failure = "cannot start: " + diagnose(plan, stage.Errno)
	case errors.As(err, &exit) && exit.Exited():
		result.Failure = fmt.Sprintf("exited with status %d", exit.ExitCode())
	case errors.As(err, &exit):
		result.Failure = "ended by " + exit.String()
	default:
		return sdk.HealthResult{}, sdk.Unavailable(0, "run the health command of %s: %w", spec.ID, err)
	}
	return result, nil
}

// planHealthCommand returns the plan of the instance with another program.
func (i *instance) planHealthCommand(spec sdk.InstanceSpec) (launch.Plan, error) {
	plan := i.rec.Plan
	if len(spec.Command) == 0 {
		return plan, errors.New("only images declare a check of their own; set command in the health block")
	}
	plan.Args = nil
	for _, arg := range spec.Command {
		arg, err := sdk.Expand(arg, i.rec.Ports, spec.ID)
		if err != nil {
			return plan, err
		}
		plan.Args = append(plan.Args, arg)
	}
	secret, err := i.secretEnvironment(spec)
	if err != nil {
		return plan, err
	}
	plan.Env = slices.Concat(plan.Env, secret)
	plan.Path, _, err = i.findProgram(i.root(), plan.Args[0], spec.Env["PATH"])
	return plan, err
}
