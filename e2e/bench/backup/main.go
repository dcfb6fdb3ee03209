// Command backup compares instar's backups with restic by itself: run `make bench-backup` as root. The data is
// PostgreSQL with 1 GiB of random bytes, and the repositories are in a directory and in SeaweedFS. Each round has new
// repositories, and instar and restic take turns.
//
// A backup counts from the finished snapshot of the volume until the command ends. A restore counts the whole command,
// into a volume that is not in use; both sides have their files on disk then. The second backup follows a change of a
// twentieth of the rows. The lost site counts from the start of an empty instard until the database answers a query.
// A drill counts the whole command, with a task that makes the same query.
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

// The metrics.
const (
	backupTime  = "backup"
	restoreTime = "restore"
	secondSize  = "second backup"
	siteTime    = "lost site"
	drillTime   = "drill"
)

// maxRatios are the targets for instar, relative to restic.
var maxRatios = map[string]float64{backupTime: 1.2, restoreTime: 1.2, secondSize: 1.1}

// siteAllowance is how many seconds more than the restore by restic a lost site may take.
const siteAllowance = 30

type options struct {
	stores, dir  string
	size, rounds int
	onlyDrill    bool
}

// samples has the measurements by metric.
type samples map[string][]float64

func main() {
	var o options
	flag.StringVar(&o.stores, "stores", "directory,s3", "where the repositories are")
	flag.StringVar(&o.dir, "dir", "/var/tmp", "a folder on a disk with room for 16 times the size")
	flag.IntVar(&o.size, "size", 1024, "the size of the table in MiB")
	flag.IntVar(&o.rounds, "rounds", 3, "backups and restores of each side; the medians count")
	flag.BoolVar(&o.onlyDrill, "only-drill", false, "compare only a drill with the restore of the site, in each round")
	limit := flag.Duration("limit", 30*time.Minute, "fail after this time")
	report.ParseFlags("-size 8 -rounds 1 -stores s3")
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeoutCause(ctx, *limit, fmt.Errorf("not finished after %s: raise -limit", *limit))
	defer cancel()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "bench-backup:", errors.Join(err, context.Cause(ctx)))
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) (err error) {
	s, err := startSite(ctx, o)
	defer func() { err = errors.Join(err, s.close()) }()
	if err != nil {
		return err
	}
	var rows []report.Row
	var missed error
	for store := range strings.SplitSeq(o.stores, ",") {
		instar, restic, err := measure(ctx, s, store, o)
		if err != nil {
			return fmt.Errorf("%s: %w", store, err)
		}
		more, err := judge(store, instar, restic)
		rows = append(rows, more...)
		if !report.IsShort() {
			missed = errors.Join(missed, err)
		}
	}
	return errors.Join(report.Write(os.Stdout, "backup", rows), missed)
}

// judge returns the rows of a store, and an error for each missed target.
func judge(store string, instar, restic samples) (rows []report.Row, missed error) {
	rows, missed = judgeDrill(store, instar)
	if len(restic) == 0 {
		return rows, missed
	}

	add := func(subject, metric string, value float64, unit string) {
		rows = append(rows, report.Row{Case: store, Subject: subject, Metric: metric, Value: value, Unit: unit})
	}
	for _, metric := range []string{backupTime, restoreTime, secondSize} {
		ours, theirs, unit := report.Median(instar[metric]), report.Median(restic[metric]), "s"
		if metric == secondSize {
			unit = "MiB"
		}
		add("restic", metric, theirs, unit)
		add("instar", metric, ours, unit)
		add("instar", metric+" to restic", ours/theirs, "×")
		if ours > maxRatios[metric]*theirs {
			missed = errors.Join(missed,
				fmt.Errorf("%s: %s: %.2f times restic; the target is %.1f", store, metric, ours/theirs, maxRatios[metric]))
		}
	}
	if more := instar[siteTime][0] - report.Median(restic[restoreTime]); more > siteAllowance {
		missed = errors.Join(missed,
			fmt.Errorf("%s: a lost site takes %.0f s more than restic; the target is %d s", store, more, siteAllowance))
	}
	return rows, missed
}
