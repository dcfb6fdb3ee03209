// Command rush measures how well the number of instances follows the load: run `make bench-rush`. The load on the
// shop of examples/scaling triples, and then decreases again. An instance handles one request after the other. The
// benchmark fails if a request fails, if latencies are not normal again before the load decreases, or if the instance
// hours differ from the ideal by more than 15 %.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/lib/rush"
)

func main() {
	peak := flag.Duration("peak", 2*time.Minute, "how long three times as many customers come")
	report.ParseFlags("-peak 5s")
	if err := run(context.Background(), *peak); err != nil {
		fmt.Fprintln(os.Stderr, "bench-rush:", err)
		os.Exit(1)
	}
}

const (
	// usual is the normal number of requests per second, and forEach the target for each instance.
	usual, forEach = 19, 10
	// work is the time that an instance needs for a request, so one instance cannot handle three times the normal
	// load.
	work = "45ms"
	// most is the maximum difference between the instance hours and the ideal.
	most = 0.15
)

func run(ctx context.Context, peak time.Duration) (err error) {
	repository, err := node.Repository()
	if err != nil {
		return err
	}
	dir, err := node.TempDir()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	n, err := node.Start(ctx, node.Options{Bin: filepath.Join(repository, "build/bin"), DataDir: filepath.Join(dir, "d")})
	if n != nil {
		defer func() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			err = errors.Join(err, n.Teardown(ctx))
		}()
	}
	if err != nil {
		return err
	}
	listen, err := node.FreeAddress()
	if err != nil {
		return err
	}
	calm, quiet := 30*time.Second, "15s"
	if report.IsShort() {
		calm, quiet = time.Second, "1s"
	}
	out, err := n.CLI(ctx, "apply", "-yes", filepath.Join(repository, "examples/scaling/shop.hcl"),
		"-var", "listen="+listen,
		"-var", fmt.Sprint("requests=", forEach), "-var", "quiet="+quiet, "-var", "work="+work)
	if err != nil {
		return fmt.Errorf("deploy: %w\n%s", err, out)
	}
	began := time.Now()
	r, err := rush.Run(ctx, rush.Config{
		API: n.API, Service: "shop", Target: listen, Usual: usual, Calm: calm, Peak: peak,
		Say: func(format string, args ...any) {
			fmt.Printf("%4.0f s  %s\n", time.Since(began).Seconds(), fmt.Sprintf(format, args...))
		},
	})
	if err != nil {
		return err
	}
	return errors.Join(write(r), judge(r))
}

func write(r *rush.Result) error {
	row := func(metric string, value float64, unit string) report.Row {
		return report.Row{Case: "three times the load", Subject: "instar", Metric: metric, Value: value, Unit: unit}
	}
	ms := func(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
	return report.Write(os.Stdout, "rush", []report.Row{
		row("requests", float64(r.Requests), ""), row("failed", float64(r.Failed), ""),
		row("p99 before", ms(r.Before), "ms"), row("at worst", ms(r.Worst), "ms"), row("at the end", ms(r.After), "ms"),
		row("usual again after", r.Back.Seconds(), "s"), row("instance time", r.Instances.Seconds(), "s"),
		row("ideal", r.Ideal.Seconds(), "s"),
	})
}

func judge(r *rush.Result) error {
	var errs []error
	if r.Failed > 0 {
		errs = append(errs, fmt.Errorf("requests have failed:\n%s", strings.Join(r.Failures, "\n")))
	}
	if report.IsShort() {
		return errors.Join(errs...)
	}
	if r.Back < 0 {
		errs = append(errs, fmt.Errorf("latencies were not usual again: %s before and %s at the end of the peak",
			r.Before, r.After))
	}
	if off := r.Instances.Seconds()/r.Ideal.Seconds() - 1; math.Abs(off) > most {
		errs = append(errs, fmt.Errorf("instance hours are %.0f %% from the ideal", off*100))
	}
	return errors.Join(errs...)
}
