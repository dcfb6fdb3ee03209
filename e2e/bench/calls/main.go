// Command calls measures what a call by name costs: run `make bench-calls` as root. Redis and PostgreSQL run on one
// node. Their own benchmarks call them from that node and from another one, in four ways that take turns.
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
	"github.com/instarhq/instar/e2e/lib/machine"
)

// leastDirect is the target for a direct port, relative to plain TCP: the median of all cases.
const leastDirect = 0.9

var (
	bin     = flag.String("bin", "build/bin", "folder with the binaries")
	rounds  = flag.Int("rounds", 5, "measurements of each way; the medians count")
	seconds = flag.Int("seconds", 1, "about how long each measurement takes")
	only    = flag.String("only", "", "a regular expression for the cases, such as 'redis.*other'")
)

// The ways. Each of instar's follows its peer.
const (
	plainTCP = iota
	directPort
	haproxy
	defaultWay
	ways
)

var wayNames = [ways]string{"plain TCP", "direct port", "HAProxy", "default way"}

// trial is a case of the benchmark.
type trial struct {
	server  server
	clients int
	isLocal bool
}

func (t trial) String() string {
	node := map[bool]string{true: "same", false: "other"}[t.isLocal]
	return fmt.Sprintf("%s ×%d, %s node", t.server.name, t.clients, node)
}

func main() {
	report.ParseFlags("-rounds 1 -only 16")
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, 30*time.Minute)
	defer cancel()

	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "bench-calls:", err)
		os.Exit(1)
	}
}

func chooseTrials() (trials []trial, _ error) {
	wanted, err := regexp.Compile(*only)
	if err != nil {
		return nil, err
	}

	for _, s := range servers {
		for _, t := range []trial{{s, 1, true}, {s, 16, true}, {s, 1, false}, {s, 16, false}} {
			if wanted.MatchString(t.String()) {
				trials = append(trials, t)
			}
		}
	}
	if min(len(trials), *rounds, *seconds) < 1 {
		return nil, errors.New("-only must match a case, and -rounds and -seconds must be at least 1")
	}
	return trials, nil
}

func run(ctx context.Context) (err error) {
	trials, err := chooseTrials()
	if err != nil {
		return err
	}
	s := &site{}
	defer func() { err = errors.Join(err, s.close()) }()
	if err := s.start(ctx); err != nil {
		return err
	}

	var rows []report.Row
	var direct []float64
	for _, t := range trials {
		rates, err := s.compare(ctx, t)
		if err != nil {
			return fmt.Errorf("%s: %w", t, err)
		}

		for way, name := range wayNames {
			row := report.Row{Case: t.String(), Subject: name, Metric: "requests", Value: report.Median(rates[way]), Unit: "1/s"}
			rows = append(rows, row)
			if way == directPort || way == defaultWay {
				row.Metric, row.Value, row.Unit = "of its peer", medianRatio(rates[way], rates[way-1]), "×"
				rows = append(rows, row)
			}
		}
		direct = append(direct, medianRatio(rates[directPort], rates[plainTCP]))
	}

	if got := report.Median(direct); got < leastDirect && !report.IsShort() {
		err = fmt.Errorf("a direct port has %.2f of the requests of plain TCP; the target is %.1f", got, leastDirect)
	}
	return errors.Join(report.Write(os.Stdout, "calls", rows), err)
}

// medianRatio compares neighbouring measurements, because the speed of a machine changes between rounds.
func medianRatio(ours, theirs []float64) float64 {
	ratios := make([]float64, len(ours))
	for i := range ours {
		ratios[i] = ours[i] / theirs[i]
	}
	return report.Median(ratios)
}

// compare returns the requests a second of each way and round.
func (s *site) compare(ctx context.Context, t trial) (rates [ways][]float64, _ error) {
	for range *rounds {
		for way := range ways {
			rate, err := s.measure(ctx, t, way)
			if err != nil {
				return rates, fmt.Errorf("%s: %w", wayNames[way], err)
			}
			rates[way] = append(rates[way], rate)
		}
	}
	return rates, nil
}

func (s *site) measure(ctx context.Context, t trial, way int) (float64, error) {
	host, port := s.address(t, way)
	command := fmt.Sprintf("%s -h %s -p %d -c %d", t.server.benchmark(t.clients), host, port, t.clients)
	out, err := machine.Execute(ctx, s.asCaller(t.isLocal, command)...)
	if err != nil {
		return 0, err
	}

	rate := t.server.rate.FindStringSubmatch(out)
	if rate == nil {
		return 0, fmt.Errorf("%s has printed no rate: %s", command, out)
	}
	return strconv.ParseFloat(rate[1], 64)
}
