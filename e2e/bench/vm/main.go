// Command vm measures how long it takes to replace the virtual machines of a service. It compares instar with the
// floor: copies of the same domains that virsh defines and starts. A replacement ends when all new guests answer and
// all old ones have shut down. Both use the same private libvirtd, in turn, and the result is the median.
// It also measures how long the driver takes to make a disk from a container image.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/e2e/lib/hypervisor"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	guestPort = 8080
	// checkEvery and checkTimeout apply to the health checks of both subjects.
	checkEvery   = time.Second
	checkTimeout = 2 * time.Second
	// limit is the time limit for a round.
	limit = 20 * time.Minute
)

func main() {
	instances := flag.Int("instances", 10, "virtual machines of the service; 0: measure only disks")
	rounds := flag.Int("rounds", 3, "replacements by each; the median counts")
	more := flag.Int("more", 1024, "MiB by which the larger image is larger")
	report.ParseFlags("-instances 1 -rounds 1 -more 1")
	if *instances < 0 || *rounds < 1 {
		fmt.Fprintln(os.Stderr, "bench-vm: -instances must be at least 0, and -rounds at least 1")
		os.Exit(2)
	}
	if err := run(context.Background(), *instances, *rounds, *more); err != nil {
		fmt.Fprintln(os.Stderr, "bench-vm:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, instances, rounds, more int) (err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(rounds)*limit)
	defer cancel()
	repository, err := node.Repository()
	if err != nil {
		return err
	}
	rows, err := measureDisks(ctx, repository, rounds, more)
	if err != nil {
		return err
	}
	if instances == 0 {
		return report.Write(os.Stdout, "vm", rows)
	}

	h, err := hypervisor.Start(repository)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, h.Stop()) }()
	service := &instar{hypervisor: h, count: instances}
	defer func() { err = errors.Join(err, service.stop()) }()
	if err := service.start(ctx, repository); err != nil {
		return err
	}
	bare, err := newFloor(ctx, h, instances)
	if err != nil {
		return err
	}
	// The idle guests of one subject keep running while the other one is measured.
	names, took := []string{"floor", "instar"}, [2][]float64{}
	for round := range rounds {
		for i, replace := range []func(context.Context) error{bare.replace, service.replace} {
			began := time.Now()
			if err := replace(ctx); err != nil {
				return fmt.Errorf("%s: %w", names[i], err)
			}
			took[i] = append(took[i], time.Since(began).Seconds())
			fmt.Fprintf(os.Stderr, "round %d: %s: %.1f s\n", round+1, names[i], took[i][round])
		}
	}
	for i, name := range names {
		at, median := fmt.Sprintf("blue_green %d", instances), report.Median(took[i])
		rows = append(rows,
			report.Row{Case: at, Subject: name, Metric: "replaced", Value: median, Unit: "s"},
			report.Row{Case: at, Subject: name, Metric: "to_floor", Value: median / report.Median(took[0]), Unit: "×"})
	}
	return report.Write(os.Stdout, "vm", rows)
}

// await polls a condition until ctx ends.
func await(ctx context.Context, every time.Duration, condition func() bool) error {
	for !condition() {
		if err := retry.Pause(ctx, every); err != nil {
			return err
		}
	}
	return nil
}
