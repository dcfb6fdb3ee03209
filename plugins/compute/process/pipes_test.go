package process_test

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/plugins/compute/process"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

// endsInput is a wrong driver: when the caller has gone, it ends the input of the program as if that were whole.
type endsInput struct{ *process.Driver }

// Exec implements sdk.Executor.
func (d endsInput) Exec(
	ctx context.Context, req sdk.ExecRequest, _ <-chan sdk.TerminalInput, stdout, stderr io.Writer,
) (int, error) {
	in := make(chan sdk.TerminalInput)
	watched := &watchedWriter{to: stdout, onFailure: sync.OnceFunc(func() { close(in) })}
	_, _ = d.Driver.Exec(ctx, req, in, watched, stderr) // the failure of the writer is the result
	return 0, watched.failure
}

// watchedWriter keeps a failure to itself.
type watchedWriter struct {
	to        io.Writer
	onFailure func()
	failure   error
}

// Write implements io.Writer.
func (w *watchedWriter) Write(data []byte) (int, error) {
	if _, err := w.to.Write(data); err != nil {
		w.failure = err
		w.onFailure()
	}
	return len(data), nil
}

func TestTheSuiteFindsAnInputThatEndsWithItsCaller(t *testing.T) {
	t.Parallel()
	checks := sdktest.ComputeChecks(func(t sdktest.T) sdktest.ComputeFixture {
		return fixture(t, func(_ sdktest.T, d *process.Driver) sdk.Compute { return endsInput{d} })
	})
	check := checks[slices.IndexFunc(checks, func(c sdktest.Check) bool { return c.Name == "pipes/cancelled" })]

	r := sdktest.Record(t.Context(), check, time.Minute)
	if r.Status != sdktest.Failed || !strings.Contains(r.Detail, "has seen the end of its input") {
		t.Errorf("%s: %s", r.Status, r.Detail)
	}
}
