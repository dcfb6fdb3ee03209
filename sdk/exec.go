package sdk

import (
	"context"
	"io"
)

// Executor is an optional part of a Compute driver, declared as CapExec. "instar exec" needs it.
type Executor interface {
	// Exec runs a command in a running instance, with the files and the environment of its program, and returns the exit
	// status. Closing in ends the command's input. Without a terminal all bytes pass unchanged; with one, all output
	// goes to stdout. Exec makes one write at a time.
	//
	// When ctx ends, the driver kills the command if it can. The command itself is not drift, but the next Inspect
	// reports what it has changed in the instance. The error is NotFound if the instance does not run.
	Exec(ctx context.Context, req ExecRequest, in <-chan TerminalInput, stdout, stderr io.Writer) (int, error)
}

// ExecRequest describes the command of Exec.
type ExecRequest struct {
	ID       string   // of the instance
	Command  []string // without placeholders; empty only with Attach
	User     string   // empty: that of the instance's program
	Terminal bool
	// Attach runs no command, but connects to the program of an instance with Pipes, by the rules of Attacher. The status
	// is then 0, and Inspect has that of the program. If ctx ends, the driver kills the program before it closes its
	// input, so that a part of the input is not taken for the whole. Only with CapPipes, which does not need CapExec.
	Attach bool
}
