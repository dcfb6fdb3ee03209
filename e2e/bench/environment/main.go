// Command environment measures what services cost that call each other: run `make bench-environment`.
//
// hop: one client calls an instance through the link on its node, and directly, in turn, over connections that stay
// open. The difference of the medians is the latency that the link adds.
//
// project: a container calls another by name, in a project and without one, in turn. It needs root and dockerd.
//
// switch: the time between the first and the last route of an environment that has switched, for 1, 10 and 50 services.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/e2e/lib/node"
)

func main() {
	rounds := flag.Int("rounds", 20, "rounds of 500 requests on each way")
	switches := flag.Int("switches", 5, "switches of each environment; the medians count")
	report.ParseFlags("-rounds 1 -switches 1")
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *rounds, *switches); err != nil {
		fmt.Fprintln(os.Stderr, "bench-environment:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, rounds, switches int) (err error) {
	dir, err := node.TempDir()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	rows, err := measureHop(ctx, dir, rounds)
	if err != nil {
		return err
	}
	inProject, err := measureProject(ctx, dir, rounds)
	if err != nil {
		return err
	}
	more, err := measureSwitches(ctx, dir, switches)
	if err != nil {
		return err
	}
	return report.Write(os.Stdout, "environment", slices.Concat(rows, inProject, more))
}
