package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/instarhq/instar/cmd/instar/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// The exit codes, the same for every command.
const (
	exitDone        = 0
	exitFailed      = 1
	exitUsage       = 2 // of a plan: it has changes, and a wrong command line is exitFailed
	exitTimeout     = 3 // the command stopped waiting; the work continues
	exitDenied      = 4
	exitUnreachable = 5
)

// errChanges ends a plan that has changes.
var errChanges = &exitError{code: exitUsage}

// exitError ends the program with a code; an empty message prints nothing.
type exitError struct {
	code    int
	message string
	hint    string
}

func (e *exitError) Error() string { return e.message }

func usage(format string, args ...any) *exitError {
	return &exitError{code: exitUsage, message: fmt.Sprintf(format, args...)}
}

func (e *exitError) withHint(format string, args ...any) *exitError {
	e.hint = fmt.Sprintf(format, args...)
	return e
}

// report prints an error for a person and returns the exit code.
func report(w io.Writer, err error, style table.Style) int {
	if err == nil {
		return exitDone
	}
	code, message, hint := describe(err)
	if message != "" {
		say(w, "%s %s\n", style.Bad("error:"), message)
	}
	if hint != "" {
		say(w, "%s %s\n", style.Faint(" hint:"), hint)
	}
	return code
}

// describe returns the exit code and the texts of an error.
func describe(err error) (code int, message, hint string) {
	var exit *exitError
	if errors.As(err, &exit) {
		return exit.code, exit.message, exit.hint
	}
	if e, ok := core.AsError(err); ok {
		return exitCode(err, e.Code), err.Error(), e.Hint
	}
	if errors.Is(err, context.Canceled) {
		return exitFailed, "interrupted", ""
	}
	return exitFailed, err.Error(), ""
}

func exitCode(err error, code core.Code) int {
	switch {
	case errors.Is(err, client.ErrUnreachable):
		return exitUnreachable
	case code == core.CodeDenied, code == core.CodeLimited:
		return exitDenied
	}
	return exitFailed
}
