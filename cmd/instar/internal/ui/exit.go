package ui

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// The exit codes, the same for every command.
const (
	ExitDone        = 0
	ExitFailed      = 1
	ExitUsage       = 2 // of a plan: it has changes, and a wrong command line is exitFailed
	ExitTimeout     = 3 // the command stopped waiting; the work continues
	ExitDenied      = 4
	ExitUnreachable = 5
)

// ErrChanges ends a plan that has changes.
var ErrChanges = &ExitError{Code: ExitUsage}

// ExitError ends the program with a code; an empty message prints nothing.
type ExitError struct {
	Code    int
	Message string
	Hint    string
}

func (e *ExitError) Error() string { return e.Message }

func Usage(format string, args ...any) *ExitError {
	return &ExitError{Code: ExitUsage, Message: fmt.Sprintf(format, args...)}
}

func (e *ExitError) WithHint(format string, args ...any) *ExitError {
	e.Hint = fmt.Sprintf(format, args...)
	return e
}

// ReportError prints an error for a person and returns the exit code.
func ReportError(w io.Writer, err error, style table.Style) int {
	if err == nil {
		return ExitDone
	}
	code, message, hint := describe(err)
	if message != "" {
		fmt.Fprintf(w, "%s %s\n", style.Bad("error:"), message)
	}
	if hint != "" {
		fmt.Fprintf(w, "%s %s\n", style.Faint(" hint:"), hint)
	}
	return code
}

// describe returns the exit code and the texts of an error.
func describe(err error) (code int, message, hint string) {
	var exit *ExitError
	if errors.As(err, &exit) {
		return exit.Code, exit.Message, exit.Hint
	}
	if e, ok := core.AsError(err); ok {
		return exitCode(err, e.Code), err.Error(), e.Hint
	}
	if errors.Is(err, context.Canceled) {
		return ExitFailed, "interrupted", ""
	}
	return ExitFailed, err.Error(), ""
}

func exitCode(err error, code core.Code) int {
	switch {
	case errors.Is(err, client.ErrUnreachable):
		return ExitUnreachable
	case code == core.CodeDenied, code == core.CodeLimited:
		return ExitDenied
	}
	return ExitFailed
}
