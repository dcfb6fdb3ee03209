// Package verify runs the conformance suites against a driver's binary, which may be written in any language. It
// launches the binary as instard does. `instar driver verify` uses it, and so can the CI of a driver.
package verify

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/launch"
	"github.com/instarhq/instar/sdk/sdktest"
)

// checkLimit is the time limit of one check, unless Options.Patience is longer.
const checkLimit = 5 * time.Minute

// Run verifies a binary. Faults of the driver are in the report, and the error is about the verification itself. If the
// backend could not be restored after a check, Run stops and returns the error with the report so far.
func Run(ctx context.Context, binary string, o Options) (*Report, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	path, err := filepath.Abs(binary)
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(path); err != nil {
		return nil, fmt.Errorf("driver: %w", err)
	}
	dir, err := os.MkdirTemp("", "instar-verify-")
	if err != nil {
		return nil, fmt.Errorf("create the working directory: %w", err)
	}
	sockets, err := launch.TempDir("iv-")
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	v := &verifier{
		options: o, outside: &outside{backend: o.Backend}, sockets: sockets, path: path, dir: dir,
		report: &Report{Binary: path, Began: time.Now().UTC()}, left: &leftovers{folder: dir, seen: map[string]Left{}},
	}
	err = v.run(ctx)
	v.report.Left = v.left.rest()
	v.report.Took = time.Since(v.report.Began)
	return v.report, errors.Join(err, durable.RemoveTree(dir), os.RemoveAll(sockets))
}

// verifier is one running verification.
type verifier struct {
	options Options
	outside *outside
	path    string
	dir     string // for everything that the drivers write
	sockets string // for their sockets; its path is short
	report  *Report
	faults  faults
	left    *leftovers
}

// run runs the checks. It returns an error if a function of the backend fails or the context ends.
func (v *verifier) run(ctx context.Context) error {
	target, err := v.makeTarget()
	if err == nil {
		err = v.outside.try(ctx, target.request)
	}
	if err != nil {
		return fmt.Errorf("before any check: %w", err)
	}
	var d sdk.Description
	first := sdktest.Check{
		Name: "process/starts", Promise: "the driver starts and describes itself", Run: func(t sdktest.T) {
			p := v.launch(t, v.newTarget(t))
			var err error
			d, err = p.driver(t, sdk.KindCompute).Describe(t.Context())
			if err != nil { // Describe is common to all kinds
				t.Fatalf("Describe: %v", err)
			}
		},
	}
	if !v.check(ctx, first) {
		return ctx.Err() // no other check can pass
	}
	v.report.Driver, v.report.Version, v.report.Kind = d.Name, d.Version, d.Kind
	for _, c := range v.checks(d) {
		if !v.isSelected(c.Name) {
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		v.check(ctx, v.possible(d, c))
		if err := v.outside.restore(ctx); err != nil {
			return fmt.Errorf("after %s: %w", c.Name, err)
		}
	}
	v.report.Gaps = v.findGaps(d)
	return ctx.Err()
}

// checks returns the checks of the process, and then those of the driver's kind.
func (v *verifier) checks(d sdk.Description) []sdktest.Check {
	checks := append(v.processChecks(d), v.busyChecks(d)...)
	switch d.Kind {
	case sdk.KindCompute:
		return append(checks, sdktest.ComputeChecks(v.compute)...)
	case sdk.KindTraffic:
		return append(checks, sdktest.TrafficChecks(v.traffic)...)
	case sdk.KindMetrics:
		return append(checks, sdktest.MetricsChecks(v.metrics)...)
	}
	return append(checks,
		sdktest.Check{Name: "describe/kind", Promise: "the kind is compute, traffic or metrics", Run: func(t sdktest.T) {
			t.Fatalf("kind is %q, want compute, traffic or metrics", d.Kind)
		}})
}

// check runs one check and reports whether it passed.
func (v *verifier) check(ctx context.Context, c sdktest.Check) bool {
	r := v.faults.sift(sdktest.Record(ctx, c, v.options.limit()))
	v.left.note(c.Name)
	v.report.Results = append(v.report.Results, r)
	if v.options.Progress != nil {
		v.options.Progress(r)
	}
	return r.Status == sdktest.Passed
}
