// Command peers gives the same work to instar, and to Nomad with Traefik, in turn: a shop is deployed, replaced and
// rolled back under load on one host, and one of three hosts dies or hangs. Both are judged by the answers that a
// customer gets. The hosts are network namespaces without a way out.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/instarhq/instar/e2e/bench/report"
)

// system is an orchestrator with its proxy, which listens on frontPort of host 1.
type system interface {
	start(ctx context.Context, s *site) error
	// deploy and rollBack return when the system reports success.
	deploy(ctx context.Context, version string, count int) error
	rollBack(ctx context.Context) error
	// follower returns a host other than the first that does not lead.
	follower(ctx context.Context) (int, error)
	// stop removes what killing its processes would leave behind.
	stop(ctx context.Context) error
}

type options struct {
	count, rounds int
	rest          time.Duration
	withDeath     bool
}

func main() {
	var o options
	flag.IntVar(&o.count, "count", 50, "how many instances the shop has")
	flag.IntVar(&o.rounds, "rounds", 3, "how often each system runs; the median counts")
	flag.DurationVar(&o.rest, "rest", 20*time.Second, "how long a system is watched at rest")
	flag.BoolVar(&o.withDeath, "death", true, "also let one of three hosts die, and one hang")
	report.ParseFlags("-count 3 -rounds 1 -rest 1s -death=false")
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench-peers:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	if o.count < 1 || o.count > 500 || o.rounds < 1 {
		return errors.New("-count must be from 1 to 500, and -rounds at least 1")
	}
	peer, err := installNomad(ctx)
	if err != nil {
		return err
	}
	all := &results{values: map[report.Row][]float64{}}
	for range o.rounds {
		for _, t := range []trial{{o, "instar", &instar{}, all}, {o, "nomad", peer, all}} {
			err := t.onHosts(ctx, 1, t.lifeOfAService)
			if err == nil && o.withDeath {
				err = t.onHosts(ctx, 3, t.deathOfAHost)
			}
			if err == nil && o.withDeath {
				err = t.onHosts(ctx, 3, t.hangOfAHost)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", t.name, err)
			}
		}
	}
	return report.Write(os.Stdout, "peers", all.medians())
}

// results has the values of all rounds, by rows without a value.
type results struct {
	rows   []report.Row
	values map[report.Row][]float64
}

func (r *results) add(row report.Row, value float64) {
	if r.values[row] == nil {
		r.rows = append(r.rows, row)
	}
	r.values[row] = append(r.values[row], value)
}

func (r *results) medians() (rows []report.Row) {
	for _, row := range r.rows {
		row.Value = report.Median(r.values[row])
		rows = append(rows, row)
	}
	return rows
}
