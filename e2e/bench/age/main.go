// Command age measures what a long history costs. It compares three clusters with the same services: a new one, one
// with two years of a task that runs once a minute, and one with a tenth of that.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/e2e/lib/history"
	"github.com/instarhq/instar/e2e/lib/node"
)

type bench struct {
	records, rounds int
	load            time.Duration
	dir, programs   string
	onlyPrepare     bool

	bin  string // the programs, without the scanner
	rows []report.Row
}

func main() {
	var b bench
	flag.IntVar(&b.records, "records", history.TwoYears, "the length of the old cluster's history")
	flag.IntVar(&b.rounds, "rounds", 3, "how often starts and commits are measured, and commands five times as often")
	flag.DurationVar(&b.load, "load", 5*time.Second, "how long commits are counted")
	flag.StringVar(&b.dir, "dir", "", "keep the clusters in this folder, and use those that it has; default: none is kept")
	flag.BoolVar(&b.onlyPrepare, "prepare", false, "with -dir: only generate the histories")
	flag.StringVar(&b.programs, "bin", "build/bin", "the folder with the programs")
	report.ParseFlags("-records 5000 -rounds 1 -load 100ms")
	if err := b.run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "bench-age:", err)
		os.Exit(1)
	}
}

func (b *bench) run(ctx context.Context) (err error) {
	scratch, err := node.TempDir()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	if b.dir == "" {
		b.dir = scratch
	}
	programs, err := filepath.Abs(b.programs)
	if err != nil {
		return err
	}
	b.bin = filepath.Join(scratch, "bin")
	if err := node.LinkWithoutScanner(b.bin, programs); err != nil {
		return err
	}

	for _, records := range []int{0, b.records / 10, b.records} {
		s, err := b.prepare(ctx, history.Options{Records: records, Packed: true})
		if err == nil && !b.onlyPrepare {
			err = s.measure(ctx)
		}
		if err != nil {
			return fmt.Errorf("with %d records: %w", records, err)
		}
	}

	// Checking and packing it takes longer than the commits are counted.
	unpacked, err := b.prepare(ctx, history.Options{Records: min(b.records, 300_000)})
	if err != nil || b.onlyPrepare {
		return err
	}
	if err := b.measureCommits(ctx, filepath.Join(unpacked.dir, "n1", "store"), scratch); err != nil {
		return fmt.Errorf("commits: %w", err)
	}
	return report.Write(os.Stdout, "age", b.rows)
}

// add notes the median of some values.
func (b *bench) add(name, subject, unit string, values ...float64) {
	row := report.Row{Case: name + " [" + unit + "]", Subject: subject, Metric: "median", Value: report.Median(values)}
	fmt.Fprintf(os.Stderr, "%s, %s: %.4g\n", row.Case, subject, values)
	b.rows = append(b.rows, row)
}
