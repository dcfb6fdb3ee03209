// Command fleet measures what a large cluster costs its leader, a voter with traffic, and a worker. Each node is a real
// instard with a real relay in a network namespace. Compute and traffic drivers do nothing. All nodes share one
// machine, so the benchmark reports CPU time, allocations, bytes, records and memory, and no durations. It needs root.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/instarhq/instar/e2e/bench/report"
)

// options are the flags.
type options struct {
	voters, workers, traffic int
	services, count          int
	idle, limit              time.Duration
	bin                      string
}

func main() {
	var o options
	flag.IntVar(&o.voters, "voters", 3, "number of voters, at least 2")
	flag.IntVar(&o.workers, "workers", 5, "number of workers, at least 1")
	flag.IntVar(&o.traffic, "traffic", 3, "number of nodes that carry the routes, beginning with the voters")
	flag.IntVar(&o.services, "services", 100, "number of services, each with a route")
	flag.IntVar(&o.count, "count", 20, "instances of each service")
	flag.DurationVar(&o.idle, "idle", 30*time.Second, "how long the idle cluster is measured")
	flag.DurationVar(&o.limit, "limit", 30*time.Minute, "time limit of the run")
	flag.StringVar(&o.bin, "bin", "build/bin", "the folder with the binaries")
	report.ParseFlags("-voters 2 -workers 1 -traffic 1 -services 2 -count 2 -idle 1s")
	if err := run(o); err != nil {
		fmt.Fprintln(os.Stderr, "bench-fleet:", err)
		os.Exit(1)
	}
}

// run reports the finished phases also if a later one fails.
func run(o options) error {
	if o.voters < 2 || o.workers < 1 || o.traffic < 1 || o.services < 1 || o.count < 1 {
		return errors.New("the fleet needs 2 voters, 1 worker, 1 node with traffic, 1 service and 1 instance, or more")
	}
	ctx, cancel := context.WithTimeout(context.Background(), o.limit)
	defer cancel()
	f := &fleet{options: o}
	var rows []report.Row
	err := f.start(ctx)
	if err == nil {
		rows, err = f.measurePhases(ctx)
	}
	return errors.Join(err, f.close(), report.Write(os.Stdout, "fleet", rows))
}

// phase is something that the fleet does. Its cost is divided by units.
type phase struct {
	name  string
	units float64
	run   func(context.Context) error
}

// changed is the number of services that are replaced one after the other, and statuses the number of status requests.
const (
	changed  = 5
	statuses = 5
)

func (f *fleet) measurePhases(ctx context.Context) (rows []report.Row, err error) {
	replaced := min(changed, f.services)
	for _, p := range []phase{
		{"deploy, per instance", float64(f.services * f.count), f.deployAll},
		{"idle, per second", f.idle.Seconds(), f.rest},
		{
			"rollout, per instance", float64(replaced * f.count),
			func(ctx context.Context) error { return f.replace(ctx, replaced) },
		},
		{"status, per call", statuses, f.readStatuses},
	} {
		fmt.Fprintln(os.Stderr, time.Now().Format(time.TimeOnly), p.name)
		more, err := f.measure(ctx, p)
		if err != nil {
			return rows, fmt.Errorf("%s: %w\n%s", p.name, err, f.cluster.Nodes[0].Log(10))
		}
		rows = append(rows, more...)
	}
	return rows, nil
}
