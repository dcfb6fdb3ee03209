// Command forward compares `instar port-forward` with `ssh -L`: run `make bench-forward` as root. Both lead over the
// loopback interface to one PostgreSQL, instar through its API with TLS. pgbench measures small queries, and psql
// copies a large result. The two ways take turns, and the medians count.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"strconv"
	"syscall"
	"time"

	"github.com/instarhq/instar/e2e/bench/report"
)

// leastRatio is the target for instar, relative to ssh.
const leastRatio = 0.5

type options struct{ rounds, seconds, mib int }

func main() {
	var o options
	flag.IntVar(&o.rounds, "rounds", 3, "measurements of each way; the medians count")
	flag.IntVar(&o.seconds, "seconds", 5, "the length of each run of pgbench")
	flag.IntVar(&o.mib, "size", 512, "the MiB that psql copies")
	report.ParseFlags("-rounds 1 -seconds 1 -size 8")

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "bench-forward:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) (err error) {
	s := &site{}
	defer func() { err = errors.Join(err, s.close()) }()
	if err := s.start(ctx); err != nil {
		return err
	}

	var rows []report.Row
	var missed error
	for _, metric := range []struct {
		name, unit string
		measure    func(context.Context, int, options) (float64, error)
	}{{"queries", "1/s", s.query}, {"copy", "MiB/s", s.copyRows}} {
		samples := map[int][]float64{}
		for range o.rounds {
			for _, port := range []int{s.byInstar, s.bySSH} {
				value, err := metric.measure(ctx, port, o)
				if err != nil {
					return err
				}
				samples[port] = append(samples[port], value)
			}
		}

		ours, theirs := report.Median(samples[s.byInstar]), report.Median(samples[s.bySSH])
		rows = append(rows,
			report.Row{Case: "postgres", Subject: "instar", Metric: metric.name, Value: ours, Unit: metric.unit},
			report.Row{Case: "postgres", Subject: "ssh -L", Metric: metric.name, Value: theirs, Unit: metric.unit},
			report.Row{Case: "postgres", Subject: "ratio", Metric: metric.name, Value: ours / theirs, Unit: "×"})
		if ours/theirs < leastRatio && !report.IsShort() {
			missed = fmt.Errorf("the target for %s is %.1f times ssh", metric.name, leastRatio)
		}
	}
	return errors.Join(report.Write(os.Stdout, "forward", rows), missed)
}

var rateRE = regexp.MustCompile(`tps = ([\d.]+)`)

func (s *site) query(ctx context.Context, port int, o options) (float64, error) {
	out, err := s.output(ctx, s.postgres+"/pgbench", "-n", "-c", "4", "-T", strconv.Itoa(o.seconds), "-f", "query.sql",
		addressOf(port))
	rate := rateRE.FindStringSubmatch(out)
	if err != nil || rate == nil {
		return 0, errors.Join(errors.New("pgbench has no result"), err)
	}
	return strconv.ParseFloat(rate[1], 64)
}

func (s *site) copyRows(ctx context.Context, port int, o options) (float64, error) {
	began := time.Now()
	_, err := s.output(ctx, s.postgres+"/psql", "-o", os.DevNull, addressOf(port), "-c",
		fmt.Sprintf("copy (select repeat('x', 8191) from generate_series(1, %d)) to stdout", o.mib*128))
	return float64(o.mib) / time.Since(began).Seconds(), err
}

func addressOf(port int) string { return fmt.Sprintf("postgres://bench@127.0.0.1:%d/postgres", port) }
