package core

import (
	"errors"
	"fmt"
	"time"
)

// Code classifies an error for programs. The API carries it unchanged, the CLI derives its exit code
// from it. Codes are stable: they may be added, never renamed.
type Code string

// The codes. Comments mark the retryable ones.
const (
	CodeInvalid     Code = "invalid"     // the request is wrong; repeating it cannot help
	CodeNotFound    Code = "not_found"   // no such object
	CodeConflict    Code = "conflict"    // the object is not in the state that the request needs
	CodeTooLarge    Code = "too_large"   // over a size limit
	CodeDenied      Code = "denied"      // the principal may not do this
	CodeRefused     Code = "refused"     // a policy does not allow the change; an exception can
	CodeLimited     Code = "limited"     // too many refused requests from one source; not before RetryAfter
	CodeUnsupported Code = "unsupported" // the driver or this version cannot do this
	CodeUnavailable Code = "unavailable" // retryable: a part is not there right now
	CodeNotLeader   Code = "not_leader"  // retryable: ask the leader
	CodeTimeout     Code = "timeout"     // the outcome is unknown; retry with the same request id
	CodeCorrupt     Code = "corrupt"     // stored data does not verify; nothing was changed
	CodeInternal    Code = "internal"    // a bug in instar
)

// Error is the error type of instar with a code for programs. It may be wrapped with %w: CodeOf and AsError find it.
type Error struct {
	Code       Code          // never empty
	Message    string        // the problem and its place; without a full stop
	Object     string        // "kind/id" of the object it is about, or empty
	Hint       string        // what to do about it, or empty
	Remedies   *Remedies     // the commands in Hint, as far as they are known; nil: none
	RetryAfter time.Duration // 0: no advice; only with retryable codes
	Err        error         // the cause, or nil
}

// Error returns the message and its cause, without the hint.
func (e *Error) Error() string {
	if e.Err == nil {
		return e.Message
	}
	if _, shown := e.Err.(silent); shown { //nolint:errorlint // only Errorf's own wrapping, not one further down
		return e.Message
	}
	return e.Message + ": " + e.Err.Error()
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Advice returns the hint with its commands.
func (e *Error) Advice() Hint { return Hint{Text: e.Hint, Remedies: e.Remedies} }

// WithHint returns a copy of e with a hint, which is formatted as by Hintf.
func (e *Error) WithHint(format string, args ...any) *Error {
	c := *e
	hint := Hintf(format, args...)
	c.Hint, c.Remedies = hint.Text, hint.Remedies
	return &c
}

// WithObject returns a copy of e with the object that it is about.
func (e *Error) WithObject(kind Kind, id string) *Error {
	c := *e
	c.Object = string(kind) + "/" + id
	return &c
}

// Errorf returns an Error. The argument of a %w verb becomes its cause, as with fmt.Errorf.
func Errorf(code Code, format string, args ...any) *Error {
	err := fmt.Errorf(format, args...)
	return &Error{Code: code, Message: err.Error(), Err: hidden(errors.Unwrap(err))}
}

// AsError finds the first Error in err's chain.
func AsError(err error) (*Error, bool) {
	var e *Error
	ok := errors.As(err, &e)
	return e, ok
}

// CodeOf returns the code of the first Error in err's chain, CodeInternal for any other error and the
// empty code for nil.
func CodeOf(err error) Code {
	if err == nil {
		return ""
	}
	if e, ok := AsError(err); ok {
		return e.Code
	}
	return CodeInternal
}

// IsNotFound reports whether err means that an object does not exist.
func IsNotFound(err error) bool { return CodeOf(err) == CodeNotFound }

// IsConflict reports whether err means that an object has changed in the meantime or is in the wrong state.
func IsConflict(err error) bool { return CodeOf(err) == CodeConflict }

// Retryable reports whether the same request may succeed later, and is safe to repeat.
func Retryable(err error) bool {
	switch CodeOf(err) {
	case CodeUnavailable, CodeNotLeader, CodeTimeout:
		return true
	}
	return false
}

// silent keeps a cause for errors.Is and errors.As, without printing it again.
type silent struct{ error }

func (silent) Error() string   { return "" }
func (s silent) Unwrap() error { return s.error }

func hidden(err error) error {
	if err == nil {
		return nil
	}
	return silent{err}
}
