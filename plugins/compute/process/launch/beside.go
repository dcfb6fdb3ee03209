package launch

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// besideName is argument 0 of a stage that runs a command beside a workload.
const besideName = "instar-beside"

// outputDelay is how long RunBeside waits for the output of processes that the command has left behind.
const outputDelay = 100 * time.Millisecond

// besideInput is the standard input of that stage.
type besideInput struct {
	Plan Plan     `json:"plan"`
	Env  [][]byte `json:"env"` // replaces that of Plan
}

// RunBeside runs the program of a plan like a workload, but without a marker, and waits for its end. dir is the
// directory of the instance. When ctx ends, the program and its children are killed. The error is a *StageError if the
// program has not run, and an *exec.ExitError if it has failed.
func RunBeside(ctx context.Context, dir string, p Plan, output io.Writer) error {
	var input bytes.Buffer
	if err := json.NewEncoder(&input).Encode(besideInput{Plan: p, Env: asBytes(p.Env)}); err != nil {
		return err
	}
	read, write, err := os.Pipe()
	if err != nil {
		return err
	}
	defer func() { _ = read.Close() }()
	cmd := exec.CommandContext(ctx, ownBinary)
	cmd.Args, cmd.Dir, cmd.Env = []string{besideName}, dir, Environment()
	cmd.Stdin, cmd.Stdout, cmd.Stderr = &input, output, output
	cmd.ExtraFiles = []*os.File{nil, write} // fdDir is not needed; fdReport
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = outputDelay
	err = cmd.Start()
	_ = write.Close() // the stage has its own copy
	if err != nil {
		return err
	}
	failure, _ := io.ReadAll(read) // ends at exec, or with the stage
	err = cmd.Wait()
	switch {
	case len(failure) > 0:
		return decode(failure)
	case errors.Is(err, exec.ErrWaitDelay):
		return nil
	}
	return err
}

// stageBeside executes the plan on its standard input. It returns only after an error.
func stageBeside() *StageError {
	if err := closeOnExec(); err != nil {
		return fail(StepLimit, "close the driver's files", err)
	}
	var input besideInput
	if json.NewDecoder(os.Stdin).Decode(&input) != nil {
		return fail(stepPlan, "read the command", errInvalidJSON)
	}
	input.Plan.Env = asStrings(input.Env)
	return isolateAndExecute(input.Plan)
}
