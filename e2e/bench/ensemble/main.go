// Command ensemble runs the module postgres with instar, and its scripts without instar. It measures in turn how
// long writes pause for a power cut and for a release, and the throughput; then the archive. It needs root.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/lib/patroni"
)

// A pause with instar may be so many times that without it, or so many seconds longer.
const (
	goalFactor  = 1.25
	goalSeconds = 2
)

var (
	bin     = flag.String("bin", "build/bin", "folder with the binaries")
	rounds  = flag.Int("rounds", 3, "how often each case is measured")
	seconds = flag.Int("seconds", 10, "how long pgbench runs in each round")
	only    = flag.String("only", "", "measure only the cases with this text in their name")
)

// trial is a case of the benchmark.
type trial struct {
	name, metric, unit string
	judge              func(with, without float64) error
	measure            func(context.Context, *patroni.Site, patroni.Roles) (float64, error)
}

var trials = []trial{
	{"release or switchover", "pause", "s", judgePause, measureRelease},
	{"pgbench by name", "throughput", "tx/s", judgeThroughput, measureByName},
	{"pgbench by the route", "throughput", "tx/s", judgeThroughput, measureThroughput},
	{"power cut", "pause", "s", judgePause, measurePowerCut},
}

// subjects names the two sites.
var subjects = [2]string{"instar", "Patroni alone"}

func main() {
	report.ParseFlags("-rounds 1 -seconds 1 -scale 1")
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "bench-ensemble:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	if *rounds < 1 {
		return errors.New("-rounds must be at least 1")
	}
	programs, err := filepath.Abs(*bin)
	if err != nil {
		return err
	}

	if !*onlyArchive {
		err = runTrials(ctx, programs)
	}
	if *only != "" {
		return err
	}
	return errors.Join(err, runArchive(ctx, programs))
}

func runTrials(ctx context.Context, programs string) (err error) {
	with, err := start(ctx, patroni.Options{Bin: programs})
	defer func() { err = errors.Join(err, with.Close()) }()
	if err != nil {
		return err
	}
	without, err := start(ctx, patroni.Options{})
	defer func() { err = errors.Join(err, without.Close()) }()
	if err != nil {
		return err
	}

	var rows []report.Row
	var missed error
	for _, t := range trials {
		if !strings.Contains(t.name, *only) {
			continue
		}
		medians, err := t.compare(ctx, [2]*patroni.Site{with, without})
		if err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
		for i, value := range medians {
			rows = append(rows, report.Row{Case: t.name, Subject: subjects[i], Metric: t.metric, Value: value, Unit: t.unit})
		}

		if err := t.judge(medians[0], medians[1]); err != nil && !report.IsShort() {
			missed = errors.Join(missed, fmt.Errorf("%s: %w", t.name, err))
		}
	}
	return errors.Join(report.Write(os.Stdout, "ensemble", rows), missed)
}

func judgePause(with, without float64) error {
	if goal := max(goalFactor*without, without+goalSeconds); with > goal {
		return fmt.Errorf("%.1f s is above the goal of %.1f s", with, goal)
	}
	return nil
}

// start returns the site also with an error.
func start(ctx context.Context, options patroni.Options) (*patroni.Site, error) {
	s, err := patroni.Open(ctx, options)
	if err != nil {
		return s, err
	}
	if err := s.Deploy(ctx); err != nil {
		return s, err
	}

	_, err = pgbench(ctx, s, "--initialize")
	return s, err
}

// compare measures the sites in turn, and returns their medians.
func (t trial) compare(ctx context.Context, sites [2]*patroni.Site) (medians [2]float64, err error) {
	var values [2][]float64
	for range *rounds {
		for i, s := range sites {
			roles, err := s.AwaitRoles(ctx)
			if err != nil {
				return medians, fmt.Errorf("%s: %w", subjects[i], err)
			}
			value, err := t.measure(ctx, s, roles)
			if err != nil {
				return medians, fmt.Errorf("%s: %w", subjects[i], err)
			}

			fmt.Printf("%s, %s: %.1f %s\n", t.name, subjects[i], value, t.unit)
			values[i] = append(values[i], value)
		}
	}
	return [2]float64{report.Median(values[0]), report.Median(values[1])}, nil
}

// measureRelease replaces all three members. Without instar, it only changes the primary.
func measureRelease(ctx context.Context, s *patroni.Site, roles patroni.Roles) (float64, error) {
	return measurePauses(ctx, s, func(ctx context.Context) error {
		if s.Cluster == nil {
			return s.Switchover(ctx, roles)
		}
		_, err := s.Release(ctx)
		return err
	})
}

func measurePowerCut(ctx context.Context, s *patroni.Site, roles patroni.Roles) (float64, error) {
	m, err := s.MachineOf(ctx, roles.Primary)
	if err != nil {
		return 0, err
	}

	pause, err := measurePauses(ctx, s, m.PowerOff)
	if err != nil {
		return 0, err
	}
	return pause, s.PowerOn(ctx, m)
}

func measurePauses(ctx context.Context, s *patroni.Site, event func(context.Context) error) (float64, error) {
	cost, err := s.Measure(ctx, event)
	if err == nil {
		fmt.Println(" ", cost)
	}
	return cost.Outage().Seconds(), err
}

func pgbench(ctx context.Context, s *patroni.Site, args ...string) (string, error) {
	command := s.Lab.WrapClient([]string{"pgbench", s.URL(s.Machines[0]).String()})
	return machine.Execute(ctx, append(command, args...)...)
}
