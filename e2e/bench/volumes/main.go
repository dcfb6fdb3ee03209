// Command volumes measures how long the clients of a database wait for a snapshot of its volume, and for a move to
// another node: run `make bench-volumes` as root. The database is PostgreSQL of 1 GiB under pgbench, on btrfs, XFS and
// ext4 in loop files. Snapshots by freeze and by restart take turns.
//
// The wait is the longest time in which no transaction ends, from the start of the command until the database answers
// after its end. So it includes what the copy ahead costs. The benchmark also compares the peak memory of instard for a
// small and a large volume. In the end, a snapshot that was taken under load is restored, and must pass pg_amcheck.
//
// A second part has three voters in network namespaces. It compares the throughput with and without copies in turn.
// Then it kills all processes of the database's host under load, and measures the lost writes and the time until the
// next commit. The survivor must have the writes without a gap, and pass pg_amcheck.
//
// A third part compares the adoption of a directory with `cp -a` and a sync.
// A fourth part measures what many unchanged files add to the cost of a copy.
// A fifth part compares `instar volume verify` with sha256sum of the volume and its copy.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/e2e/bench/report"
)

// targets has the longest wait for an operation on each file system. A machine with two slow cores misses those for
// btrfs.
var targets = map[string]map[string]time.Duration{
	"btrfs": {"freeze": 250 * time.Millisecond, "move": 3 * time.Second},
	"xfs":   {"freeze": 250 * time.Millisecond, "move": 6 * time.Second},
	"ext4":  {"freeze": 2 * time.Second, "move": 6 * time.Second},
}

const (
	// maxGrowth is how many MiB more instard may need for the large volume. Its garbage collector causes that much noise.
	maxGrowth = 32
	// runLimit is the default of -limit. Each file system gets a share of it, and a slow machine runs fewer rounds.
	runLimit = 45 * time.Minute
	// spareTime is the part of a share that rounds do not use: for the check and the teardown.
	spareTime = time.Minute
)

type options struct {
	systems string
	copies  string
	files   string
	load    time.Duration
	scale   int
	rounds  int
	moves   int
	check   bool
	adopt   bool
	images  string
	compare int
	toCopy  bool
	bin     string
}

func main() {
	var o options
	flag.StringVar(&o.systems, "systems", "ext4,btrfs,xfs", "the file systems; the memory is compared on the first")
	flag.StringVar(&o.copies, "copies", "btrfs,ext4", "the file systems for copies and a failover")
	flag.StringVar(&o.files, "files", "100000,1000000", "the numbers of unchanged files beside a small database")
	flag.DurationVar(&o.load, "load", 30*time.Second, "the length of each measurement of the throughput")
	flag.IntVar(&o.scale, "scale", 68, "the size of the database, in units of 15 MiB")
	flag.IntVar(&o.rounds, "rounds", 4, "snapshots of each kind, and turns with and without copies; the medians count")
	flag.IntVar(&o.moves, "moves", 3, "moves of the volume; the median counts")
	flag.BoolVar(&o.toCopy, "to-copy", false, "the target of each move has a copy")
	flag.BoolVar(&o.check, "check", true, "also restore a snapshot, and check the database with pg_amcheck")
	flag.StringVar(&o.images, "images", "/var/tmp", "a folder on a disk for the loop files")
	flag.BoolVar(&o.adopt, "adopt", true, "also compare an adoption with cp -a, in the folder of -images")
	flag.IntVar(&o.compare, "compare", 1024, "the MiB for which a comparison is measured; 0: none")
	flag.StringVar(&o.bin, "bin", "", "a folder with other programs than build/bin, such as those of the last release")
	limit := flag.Duration("limit", runLimit, "fail after this time")
	report.ParseFlags("-scale 2 -rounds 1 -moves 1 -load 4s -copies btrfs -files 3000 -compare 64")
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeoutCause(ctx, *limit, fmt.Errorf("not finished after %s: raise -limit", *limit))
	defer cancel()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "bench-volumes:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	if os.Geteuid() != 0 {
		return errors.New("it needs root to mount file systems")
	}
	var rows []report.Row
	var failures []error
	if o.adopt {
		adopted, err := measureAdoptions(ctx, o)
		rows, failures = adopted, append(failures, err)
	}
	if o.compare > 0 {
		compared, err := measureComparison(ctx, o)
		rows, failures = append(rows, compared...), append(failures, err)
	}
	isComma := func(r rune) bool { return r == ',' }
	if o.files != "" {
		found, err := measureFiles(ctx, strings.Split("0,"+o.files, ","), o)
		rows, failures = append(rows, found...), append(failures, err)
	}
	for _, system := range strings.FieldsFunc(o.copies, isComma) {
		f, err := measureFailover(ctx, system, o)
		if err != nil {
			failures = append(failures, fmt.Errorf("copies on %s: %w", system, errors.Join(err, context.Cause(ctx))))
			break
		}
		rows, failures = append(rows, f.rows(system)...), append(failures, f.judge(system))
	}
	systems := strings.FieldsFunc(o.systems, isComma)
	for i, system := range systems {
		deadline, _ := ctx.Deadline()
		share := time.Until(deadline) / time.Duration(len(systems)-i)
		r, err := measure(ctx, system, o, i == 0 && o.rounds > 0, time.Now().Add(share-spareTime))
		if err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", system, errors.Join(err, context.Cause(ctx))))
			break
		}
		rows = append(rows, r.rows(system)...)
		if !report.IsShort() {
			failures = append(failures, r.judge(system))
		}
	}
	return errors.Join(report.Write(os.Stdout, "volumes", rows), errors.Join(failures...))
}

// result has the measurements on one file system.
type result struct {
	waits        map[string][]float64 // in seconds, by the name of the operation
	small, large float64              // the peak memory of instard in MiB; 0: not measured
}

// measure runs all operations on one file system. withSmall: it first runs them on a small volume, for the memory.
func measure(ctx context.Context, system string, o options, withSmall bool, until time.Time) (r result, err error) {
	db, err := startDatabase(ctx, system, o, false)
	defer func() { err = errors.Join(err, db.close()) }()
	if err != nil {
		return r, err
	}
	if withSmall {
		small := o
		small.scale, small.rounds, small.moves = 1, 1, min(1, o.moves)
		_, r.small, err = runOperations(ctx, db, small, []string{"freeze"}, until)
		if err != nil {
			return r, err
		}
	}
	r.waits, r.large, err = runOperations(ctx, db, o, []string{"freeze", "restart"}, until)
	if err == nil && o.check {
		err = db.checkRestored(ctx)
	}
	return r, err
}

// runOperations fills the database, moves the volume, and takes snapshots in the given ways. It leaves out the rounds
// after the first that would not end before until. It returns the waits, and the peak memory of instard meanwhile.
func runOperations(ctx context.Context, db *database, o options, ways []string, until time.Time,
) (waits map[string][]float64, peak float64, err error) {
	if err := errors.Join(db.fill(ctx, o.scale), db.resetPeakMemory()); err != nil {
		return nil, 0, err
	}
	waits = map[string][]float64{}
	record := func(name string, args ...string) error {
		wait, took, err := db.measureWait(ctx, args...)
		if err == nil {
			waits[name] = append(waits[name], wait.Seconds())
			fmt.Fprintf(os.Stderr, "%s, scale %d: %s: clients wait %s, the command takes %s\n",
				db.system, o.scale, name, wait.Round(time.Millisecond), took.Round(time.Millisecond))
		}
		return err
	}
	for range o.moves {
		if o.toCopy {
			if err := db.declare(ctx, "copies = 2"); err != nil {
				return nil, 0, err
			}
			if err := db.awaitCopy(ctx); err != nil {
				return nil, 0, err
			}
		}

		to, err := db.otherNode(ctx)
		if err == nil {
			err = record("move", "volume", "move", service, "-to", to, "-yes")
		}
		if err != nil {
			return nil, 0, err
		}
	}
	for round := range o.rounds {
		began := time.Now()
		for i := range ways {
			way := ways[(round+i)%len(ways)] // each round begins with the way of the last one, which saves a rollout
			if err := db.deploy(ctx, way); err != nil {
				return nil, 0, err
			}
			if err := errors.Join(record(way, "volume", "snapshot", service), db.removeSnapshots(ctx)); err != nil {
				return nil, 0, err
			}
		}
		if time.Since(began) > time.Until(until) {
			break
		}
	}
	peak, err = db.peakMemory()
	return waits, peak, err
}

func (r result) rows(system string) (rows []report.Row) {
	add := func(subject, metric string, value float64, unit string) {
		rows = append(rows, report.Row{Case: system, Subject: subject, Metric: metric, Value: value, Unit: unit})
	}
	for _, name := range []string{"freeze", "restart", "move"} {
		if waits := r.waits[name]; waits != nil {
			add(name, "clients wait", report.Median(waits), "s")
			if restarts := r.waits["restart"]; restarts != nil {
				add(name, "to restart", report.Median(waits)/report.Median(restarts), "×")
			}
			add(name, "rounds", float64(len(waits)), "")
		}
	}
	if r.small > 0 {
		add("small volume", "peak memory", r.small, "MiB")
		add("large volume", "peak memory", r.large, "MiB")
	}
	return rows
}

// judge returns an error for each missed target.
func (r result) judge(system string) (err error) {
	for operation, target := range targets[system] {
		if waits := r.waits[operation]; waits != nil && report.Median(waits) >= target.Seconds() {
			err = errors.Join(err, fmt.Errorf("%s: clients wait %.3f s for a %s; the target is under %s",
				system, report.Median(waits), operation, target))
		}
	}
	if r.small > 0 && r.large > r.small+maxGrowth {
		err = errors.Join(err, fmt.Errorf("%s: instard needs %.0f MiB for the large volume, and %.0f MiB for the small one",
			system, r.large, r.small))
	}
	return err
}
