// Command switch measures what customers notice when a route switches. It sends a million requests at a constant rate
// through HAProxy, whose route switches a hundred times between two revisions of the shop. The embedded proxy gets a
// third of both. The two take turns on the same machine, for nine minutes in total.
//
// It prints a table and writes build/bench-switch.json. Latencies count from the time when a request was due, so a
// stall affects all requests that were due during it. At the default rate, customers, shops and data plane use about
// half of two cores.
//
// The window of a switch starts 50 ms before Apply and ends 250 ms after it. Nothing else happens during it: the
// instances of both revisions run all the time, and there is no daemon or container engine on the same cores. The
// drivers check the data plane every second, inside and outside of the windows. Between two switches there is a
// control window around Observe, which changes nothing. The difference between its latencies and those outside of the
// windows is the noise of the machine.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/instarhq/instar/e2e/bench/report"
)

func main() {
	o := options{}
	flag.IntVar(&o.requests, "requests", 1_000_000, "through HAProxy, over all blocks")
	flag.IntVar(&o.switches, "switches", 100, "of HAProxy, over all blocks")
	flag.IntVar(&o.blocks, "blocks", 5, "of each data plane")
	flag.Float64Var(&o.rate, "rate", 2500, "requests per second")
	flag.Float64Var(&o.beside, "beside", 1.0/3, "share of requests and switches that the embedded proxy gets")
	report.ParseFlags("-requests 1000 -switches 2 -blocks 1 -rate 200")
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "bench-switch:", err)
		os.Exit(1)
	}
}

type options struct {
	requests, switches, blocks int
	rate, beside               float64
}

// block returns how many requests and switches a data plane gets at a time.
func (o *options) block(p *plane) (requests, switches int) {
	share := 1.0
	if p.beside {
		share = o.beside
	}
	return int(share * float64(o.requests) / float64(o.blocks)), max(1,
		int(share*float64(o.switches)/float64(o.blocks)+0.5))
}

func run(ctx context.Context, o options) (err error) {
	stage, err := newStage(ctx)
	if stage != nil {
		defer func() { err = errors.Join(err, stage.close()) }()
	}
	if err != nil {
		return err
	}
	tallies := make([]tally, len(stage.planes))
	for block := range o.blocks {
		for i, plane := range stage.planes {
			say := func(format string, args ...any) {
				fmt.Fprintf(os.Stderr, "block %d of %d: %s: %s\n", block+1, o.blocks, plane.name, fmt.Sprintf(format, args...))
			}
			if err := measure(ctx, o, plane, stage.shops, &tallies[i], say); err != nil {
				return fmt.Errorf("%s: %w", plane.name, err)
			}
		}
	}
	var rows []report.Row
	failed := 0
	for i, plane := range stage.planes {
		rows = append(rows, tallies[i].rows(plane.name)...)
		failed += len(tallies[i].complaints)
		for _, line := range tallies[i].complaints[:min(len(tallies[i].complaints), 10)] {
			fmt.Fprintf(os.Stderr, "%s: %s\n", plane.name, line)
		}
	}
	if err := report.Write(os.Stdout, "switch", rows); err != nil {
		return err
	}
	if failed > 0 {
		return fmt.Errorf("%d requests failed, were answered by a wrong revision, or were lost sessions", failed)
	}
	return nil
}
