package ui

import (
	"context"
	"errors"
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// The exit codes, the same for every command.
const (
	ExitDone        = 0
	ExitFailed      = 1
	ExitUsage       = 2 // of a plan: it has changes, and a wrong command line is ExitFailed
	exitTimeout     = 3 // the command stopped waiting; the work continues
	exitDenied      = 4
	exitUnreachable = 5
)

var (
	// ErrChanges ends a plan that has changes.
	ErrChanges = ExitWith(ExitUsage)
	// ErrReported ends a command that has already printed why it has failed.
	ErrReported = ExitWith(ExitFailed)
)

// ExitError ends the program with a code; an empty message prints nothing.
type ExitError struct {
	code    int
	message string
	hint    string
}

// Error implements error.
func (e *ExitError) Error() string { return e.message }

// WithHint adds what the user can do about the error.
func (e *ExitError) WithHint(format string, args ...any) *ExitError {
	e.hint = fmt.Sprintf(format, args...)
	return e
}

// ExitWith ends the program with a code, and prints nothing.
func ExitWith(code int) error { return &ExitError{code: code} }

// Failed is the error of a command that has not done what was requested.
func Failed(format string, args ...any) *ExitError { return exitf(ExitFailed, format, args...) }

// Usage is the error of a wrong command line.
func Usage(format string, args ...any) *ExitError { return exitf(ExitUsage, format, args...) }

// StoppedWaiting is the error of a command that was interrupted or has timed out, while its work continues.
func StoppedWaiting(format string, args ...any) *ExitError {
	return exitf(exitTimeout, format, args...)
}

// Denied is the error of credentials or keys that were not accepted.
func Denied(format string, args ...any) *ExitError { return exitf(exitDenied, format, args...) }

func exitf(code int, format string, args ...any) *ExitError {
	return &ExitError{code: code, message: fmt.Sprintf(format, args...)}
}

// ReportError prints an error for a person and returns the exit code.
func (u *UI) ReportError(err error) int {
	if err == nil {
		return ExitDone
	}
	code, message, hint := describe(err)
	if message != "" {
		u.TellErr("%s %s\n", u.errStyle.Bad("error:"), setting.Unfold(message))
	}
	if hint != "" {
		u.TellErr("%s %s\n", u.errStyle.Faint(" hint:"), setting.Unfold(hint))
	}
	return code
}

// describe returns the exit code and the texts of an error.
func describe(err error) (code int, message, hint string) {
	var exit *ExitError
	if errors.As(err, &exit) {
		return exit.code, exit.message, exit.hint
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
		return exitUnreachable
	case code == core.CodeDenied, code == core.CodeLimited:
		return exitDenied
	}
	return ExitFailed
}
