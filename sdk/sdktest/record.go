package sdktest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/sdk/internal/contract"
)

// Status is the result of a check.
type Status string

// The results of a check.
const (
	Passed  Status = "pass"
	Failed  Status = "fail"
	Skipped Status = "skip" // the driver or the fixture cannot do what the check needs; Detail says what
)

// Result is the outcome of one check.
type Result struct {
	Name    string        `json:"name"`
	Promise string        `json:"promise,omitempty"` // the promise of the check
	Status  Status        `json:"status"`
	Detail  string        `json:"detail,omitempty"` // what the driver did, or the reason why the check was skipped
	Errors  []string      `json:"-"`                // the errors of a failed check, which Detail has together
	Took    time.Duration `json:"took"`
	// Fields are those of the protocol that a failed check is responsible for, such as "Volume.read_only".
	Fields []string `json:"fields,omitempty"`
}

// Record runs one check without the testing package. A check that does not end within limit has failed, and its
// goroutines continue to run.
func Record(ctx context.Context, c Check, limit time.Duration) Result {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	r := &recorder{name: c.Name, ctx: ctx}
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.guard(func() { c.Run(r) })
		cancel()
		r.runCleanups()
	}()
	select {
	case <-done:
	case <-time.After(limit + patience):
		r.Errorf("the check did not end within %s", limit)
	}
	result := r.result(time.Since(began))
	result.Promise = c.Promise
	return result
}

// recorder is a T that stores the messages and the result.
type recorder struct {
	name string
	ctx  context.Context

	mu       sync.Mutex
	failed   bool
	skipped  bool
	log      []string
	errors   []string // the lines of log that are errors
	cleanups []func()
}

var _ T = (*recorder)(nil)

func (r *recorder) result(took time.Duration) Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := Result{Name: r.name, Status: Passed, Took: took}
	switch {
	case r.failed:
		out.Status, out.Errors, out.Fields = Failed, slices.Clone(r.errors), contract.FieldsOf(r.name)
	case r.skipped:
		out.Status = Skipped
	}
	if out.Status != Passed {
		out.Detail = strings.Join(r.log, "\n")
	}
	if len(out.Fields) > 0 {
		out.Detail += "\nfields of this check: " + strings.Join(out.Fields, ", ")
	}
	return out
}

// guard runs f in a goroutine of its own, so that Fatalf and Skipf can end it, and turns a panic into a
// failure.
func (r *recorder) guard(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			if cause := recover(); cause != nil {
				r.Errorf("panic: %v\n%s", cause, debug.Stack())
			}
		}()
		f()
	}()
	<-done
}

func (r *recorder) runCleanups() {
	r.mu.Lock()
	cleanups := r.cleanups
	r.cleanups = nil
	r.mu.Unlock()
	for _, f := range slices.Backward(cleanups) {
		r.guard(f)
	}
}

func (r *recorder) note(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.log = append(r.log, text)
}

// Name implements T.
func (r *recorder) Name() string { return r.name }

// Helper implements T.
func (r *recorder) Helper() {}

// Logf implements T.
func (r *recorder) Logf(format string, args ...any) { r.note(fmt.Sprintf(format, args...)) }

// Errorf implements T.
func (r *recorder) Errorf(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	r.note(text)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed = true
	r.errors = append(r.errors, text)
}

// Fatalf implements T.
func (r *recorder) Fatalf(format string, args ...any) {
	r.Errorf(format, args...)
	runtime.Goexit()
}

// Skipf implements T.
func (r *recorder) Skipf(format string, args ...any) {
	r.note(fmt.Sprintf(format, args...))
	r.mu.Lock()
	r.skipped = true
	r.mu.Unlock()
	runtime.Goexit()
}

// Failed implements T.
func (r *recorder) Failed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failed
}

// Context implements T.
func (r *recorder) Context() context.Context { return r.ctx }

// Cleanup implements T.
func (r *recorder) Cleanup(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cleanups = append(r.cleanups, f)
}

// TempDir implements T.
func (r *recorder) TempDir() string {
	dir, err := os.MkdirTemp("", "instar-check-")
	if err != nil {
		r.Fatalf("temporary directory: %v", err)
	}
	r.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil && !errors.Is(err, os.ErrNotExist) {
			r.Errorf("temporary directory: %v", err)
		}
	})
	return dir
}
