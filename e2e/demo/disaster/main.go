// Command disaster is the program of `make demo-disaster`. A compose project on three machines takes numbered orders,
// and loses one machine, another one, and then all. The exit code is 0 only if no event costs more than instar has
// predicted before it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

func main() {
	bin := flag.String("bin", "build/disaster", "folder with the binaries")
	out := flag.String("out", "build/demo-disaster", "folder for the table, the report and the logs")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *bin, *out)
	stop()
	if err != nil {
		fmt.Fprintf(os.Stderr, "\ndemo-disaster has failed: %v\nthe logs are in %s\n", err, *out)
		os.Exit(1)
	}
}

func run(ctx context.Context, bin, out string) (err error) {
	d := &day{began: time.Now()}
	d.bin, err = filepath.Abs(bin)
	if err != nil {
		return err
	}
	d.out, err = filepath.Abs(out)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}

	d.title("for comparison, PostgreSQL as an ensemble loses the machine of its primary")
	ensemble, err := d.losePrimary(ctx)
	if err != nil {
		return err
	}
	fmt.Print("\n", formatTable([]result{ensemble}))

	d.title("three machines with Docker become a cluster")
	defer func() { err = errors.Join(err, d.close()) }()
	if err := d.open(ctx); err != nil {
		return err
	}

	err = d.play(ctx)
	if err != nil {
		_ = d.instar(ctx, "status") // it fails for the problems that it prints
	}

	copies := slices.IndexFunc(d.results, func(r result) bool { return r.event == dataEvent })
	d.results = slices.Insert(d.results, copies+1, ensemble)
	table := formatTable(d.results)
	fmt.Print("\n", table)
	for _, r := range d.results {
		err = errors.Join(err, r.verdict())
	}
	if err := errors.Join(err, os.WriteFile(filepath.Join(out, "table.md"), []byte(table), 0o644)); err != nil {
		return err
	}

	d.title("no more was lost than predicted; the verified report is " + filepath.Join(out, reportFile))
	return nil
}
