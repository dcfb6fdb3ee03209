package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/e2e/bench/report"
)

// The targets for a small database beside many unchanged files.
const (
	maxSlowdown  = 2 // of the slowest request
	maxCoreShare = 5 // percent, for each node
)

// measureFiles runs a small database with a copy on ext4, beside more and more files. counts begins with 0.
func measureFiles(ctx context.Context, counts []string, o options) (rows []report.Row, err error) {
	db, err := startDatabase(ctx, "ext4", o, false)
	defer func() { err = errors.Join(err, db.close()) }()
	if err != nil {
		return nil, err
	}
	if err := db.fill(ctx, 1); err != nil {
		return nil, err
	}

	var missed error
	var alone float64
	for _, count := range counts {
		if err := db.settleWithFiles(ctx, count); err != nil {
			return rows, err
		}
		slowest, share, err := db.measureRounds(ctx, o.rounds)
		if err != nil {
			return rows, err
		}

		fmt.Fprintf(os.Stderr, "%s files: the slowest request takes %.0f ms; %.1f %% of a core\n", count, slowest, share)
		rows = append(rows,
			report.Row{Case: "ext4", Subject: count + " files", Metric: "slowest request", Value: slowest, Unit: "ms"},
			report.Row{Case: "ext4", Subject: count + " files", Metric: "busiest node", Value: share, Unit: "% of a core"})
		if count == "0" {
			alone = slowest
		} else if isMissed := slowest > maxSlowdown*alone || share > maxCoreShare; isMissed && !report.IsShort() {
			missed = errors.Join(missed, fmt.Errorf("%s files: the targets are %.0f ms and %d %% of a core",
				count, maxSlowdown*alone, maxCoreShare))
		}
	}
	return rows, missed
}

// settleWithFiles gives the volume a number of empty files, and waits until the first copies of them are made.
func (db *database) settleWithFiles(ctx context.Context, text string) error {
	count, err := strconv.Atoi(text)
	if err != nil {
		return fmt.Errorf("-files: %w", err)
	}
	view, err := db.cluster.Nodes[0].API.Volume(ctx, service, "data")
	if err != nil {
		return err
	}

	disk := db.mounts[slices.Index(db.cluster.Names, view.Volume.Node)]
	volume := filepath.Join(disk, service, "data", strconv.Itoa(view.Volume.Number))
	for ; db.files < count; db.files++ {
		dir := filepath.Join(volume, "uploads", strconv.Itoa(db.files/500))
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, strconv.Itoa(db.files)), nil, 0o600); err != nil {
			return err
		}
	}

	if err := db.declare(ctx, "copies = 2\ncopy_every = \"8s\""); err != nil {
		return err
	}
	for i := 0; i < 3 && err == nil; i++ { // the walk that counts them, and one for each directory of the copy
		err = db.awaitCopy(ctx)
	}
	return err
}

// measureRounds returns the median of each round's slowest request in ms, and the busiest node's percent of a core.
func (db *database) measureRounds(ctx context.Context, rounds int) (slowest, share float64, err error) {
	began := time.Now()
	before, err := db.processorTicks()
	if err != nil {
		return 0, 0, err
	}

	var gaps []float64
	for range rounds {
		logs, err := os.MkdirTemp(db.dir, "pgbench-")
		if err != nil {
			return 0, 0, err
		}
		from := time.Now().Add(time.Second)
		if err := db.runClient(ctx, "pgbench", "--no-vacuum", "--time=9", "--log", "--log-prefix="+logs+"/log"); err != nil {
			return 0, 0, err
		}
		gap, err := longestGap(logs, from)
		if err != nil {
			return 0, 0, err
		}
		gaps = append(gaps, gap.Seconds()*1000)
	}

	after, err := db.processorTicks()
	for i := range after {
		share = max(share, (after[i]-before[i])/time.Since(began).Seconds())
	}
	return report.Median(gaps), share, err
}

// processorTicks returns the hundredths of a second that each instard has used, with the programs that it has run.
func (db *database) processorTicks() (ticks []float64, err error) {
	for _, n := range db.cluster.Nodes {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.Pid()))
		if err != nil {
			return nil, err
		}

		var user, system, childUser, childSystem float64
		times := strings.Join(strings.Fields(string(stat))[13:17], " ")
		if _, err := fmt.Sscan(times, &user, &system, &childUser, &childSystem); err != nil {
			return nil, err
		}
		ticks = append(ticks, user+system+childUser+childSystem)
	}
	return ticks, nil
}
