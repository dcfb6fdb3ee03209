package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

const withCopies = "copies = 2\nfailover = \"auto\""

// The targets of a failover.
const (
	maxOutage     = 45 * time.Second
	maxLost       = 15 * time.Second // on btrfs
	minThroughput = 0.8
)

// failover has the measurements with copies on one file system.
type failover struct {
	without, with []float64     // transactions a second
	oldest        time.Duration // the greatest age of the copy under load, and so the greatest possible loss
	said, lost    time.Duration // at the death of the machine: the age in the status, and the time of the lost writes
	outage        time.Duration
}

// measureFailover compares the throughput with and without copies in turn, and then cuts the power under load.
func measureFailover(ctx context.Context, system string, o options) (f failover, err error) {
	db, err := startDatabase(ctx, system, o, true)
	defer func() { err = errors.Join(err, db.close()) }()
	if err == nil {
		err = db.fill(ctx, o.scale)
	}
	for round := 0; round < o.rounds && err == nil; round++ {
		turns := []func(context.Context, *database, time.Duration) error{f.runWithout, f.runWith}
		if round%2 == 1 { // the database becomes slower with time, which must not count for one side
			slices.Reverse(turns)
		}
		if err = turns[0](ctx, db, o.load); err == nil {
			err = turns[1](ctx, db, o.load)
		}
	}
	if err == nil {
		err = db.declare(ctx, withCopies)
	}
	if err == nil {
		err = f.cutPower(ctx, db, o.load/2)
	}
	if err == nil && o.check {
		err = db.verify(ctx, "the survivor")
	}
	return f, err
}

func (f *failover) runWithout(ctx context.Context, db *database, length time.Duration) error {
	if err := db.declare(ctx, ""); err != nil {
		return err
	}
	without, err := db.throughput(ctx, length)
	f.without = append(f.without, without)
	fmt.Fprintf(os.Stderr, "%s: %.0f transactions a second without copies\n", db.system, without)
	return err
}

func (f *failover) runWith(ctx context.Context, db *database, length time.Duration) error {
	err := db.declare(ctx, withCopies)
	if err == nil {
		err = db.awaitCopy(ctx)
	}
	if err != nil {
		return err
	}
	defer f.watchAge(ctx, db)()
	with, err := db.throughput(ctx, length)
	f.with = append(f.with, with)
	fmt.Fprintf(os.Stderr, "%s: %.0f transactions a second with copies\n", db.system, with)
	return err
}

// watchAge notes the greatest age of the copy until stop is called.
func (f *failover) watchAge(ctx context.Context, db *database) (stop func()) {
	return inBackground(ctx, func(ctx context.Context) {
		for ; ctx.Err() == nil; pause(ctx, 500*time.Millisecond) {
			age, _ := db.copyAge(ctx) // 0 after an error
			f.oldest = max(f.oldest, age)
		}
	})
}

func inBackground(ctx context.Context, run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	group.Go(func() { run(ctx) })
	return func() { cancel(); group.Wait() }
}

// throughput runs pgbench. The disks first finish what the steps before have left, such as the deletion of a copy.
func (db *database) throughput(ctx context.Context, length time.Duration) (perSecond float64, err error) {
	for _, at := range db.mounts {
		err = errors.Join(err, runProgram(ctx, "sync", "--file-system", at))
	}
	if err != nil {
		return 0, err
	}
	out, err := db.client(ctx, "pgbench", "--no-vacuum", "--client=4", fmt.Sprint("--time=", int(length.Seconds()))).
		CombinedOutput()
	_, figure, _ := strings.Cut(string(out), "tps = ")
	if err == nil {
		_, err = fmt.Sscan(figure, &perSecond)
	}
	if err != nil {
		return 0, fmt.Errorf("pgbench: %w\n%s", err, out)
	}
	return perSecond, nil
}

// copyAge returns what the status says.
func (db *database) copyAge(ctx context.Context) (time.Duration, error) {
	status, err := db.cluster.Nodes[db.entry].API.Status(ctx)
	if err != nil {
		return 0, err
	}
	if len(status.Copies) != 1 || status.Copies[0].Age == 0 {
		return 0, fmt.Errorf("the copies are %+v", status.Copies)
	}
	return status.Copies[0].Age.Std(), nil
}

// awaitCopy waits for the first round, and for one that begins after it.
func (db *database) awaitCopy(ctx context.Context) error {
	var first time.Time
	return waittest.Poll(ctx, 20*time.Minute, "the copy is current", func() error {
		pause(ctx, 500*time.Millisecond)
		age, err := db.copyAge(ctx)
		if err == nil && first.IsZero() {
			first = time.Now()
		}
		if err == nil && age > time.Since(first) {
			err = fmt.Errorf("it is %s old", age)
		}
		return err
	})
}

// cutPower ends all processes of the volume's host under load, and compares the survivor with what was acknowledged.
func (f *failover) cutPower(ctx context.Context, db *database, after time.Duration) error {
	view, err := db.cluster.Nodes[0].API.Volume(ctx, service, "data")
	if err == nil {
		err = db.runClient(ctx, "psql", "--no-psqlrc", "--command=create table probe (n int)")
	}
	if err == nil {
		err = db.awaitCopy(ctx)
	}
	if err != nil {
		return err
	}
	home := slices.Index(db.cluster.Names, view.Volume.Node)
	db.entry = (home + 1) % len(db.cluster.Names)
	var acknowledged []time.Time
	stopProbe := inBackground(ctx, func(ctx context.Context) { acknowledged = db.probe(ctx) })
	stopLoad := inBackground(ctx, func(ctx context.Context) { db.runLoad(ctx, []string{"--no-vacuum"}) })
	stopWatch := f.watchAge(ctx, db)
	pause(ctx, after)
	stopWatch()
	age, err := db.copyAge(ctx)
	asked := time.Now()
	err = errors.Join(err, db.hosts.Vanish(ctx, home+1))
	f.said = age + time.Since(asked)
	stopProbe()
	stopLoad()
	if err != nil {
		return err
	}
	if len(acknowledged) == 0 {
		return errors.New("no write was acknowledged before the power cut")
	}
	err = waittest.Poll(ctx, 5*time.Minute, "PostgreSQL commits again", func() error {
		pause(ctx, 100*time.Millisecond)
		return db.runClient(ctx, "pgbench", "--no-vacuum", "--transactions=1", "dbname=postgres connect_timeout=2")
	})
	f.outage = time.Since(asked)
	if err != nil {
		return err
	}
	kept, err := db.countProbes(ctx)
	if kept < len(acknowledged) {
		f.lost = acknowledged[len(acknowledged)-1].Sub(acknowledged[kept])
	}
	return err
}

// probe commits the numbers from 1 on, until its connection or ctx ends. It returns when each was acknowledged.
func (db *database) probe(ctx context.Context) (acknowledged []time.Time) {
	cmd := db.client(ctx, "psql", "--no-psqlrc", "--quiet", "--tuples-only", "--no-align", "--set=ON_ERROR_STOP=1")
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if errors.Join(inErr, outErr) != nil || cmd.Start() != nil {
		return nil
	}
	defer func() { _, _ = in.Close(), cmd.Wait() }() // it ends with an error
	for answers := bufio.NewScanner(out); ; pause(ctx, 50*time.Millisecond) {
		n := strconv.Itoa(len(acknowledged) + 1)
		fmt.Fprintf(in, "insert into probe values (%s) returning n;\n", n)
		if !answers.Scan() || answers.Text() != n {
			return acknowledged
		}
		acknowledged = append(acknowledged, time.Now())
	}
}

// countProbes returns how many numbers the database has, or an error if they have a gap.
func (db *database) countProbes(ctx context.Context) (count int, err error) {
	out, err := db.client(ctx, "psql", "--no-psqlrc", "--tuples-only", "--no-align",
		"--command=select count(*), coalesce(max(n), 0) from probe").CombinedOutput()
	var highest int
	if err == nil {
		_, err = fmt.Sscanf(string(out), "%d|%d", &count, &highest)
	}
	switch {
	case err != nil:
		return 0, fmt.Errorf("psql: %w\n%s", err, out)
	case count != highest:
		return 0, fmt.Errorf("the survivor has a gap: %d of the first %d writes", count, highest)
	}
	return count, nil
}

func (f *failover) ratio() float64 { return report.Median(f.with) / report.Median(f.without) }

func (f *failover) rows(system string) (rows []report.Row) {
	add := func(subject, metric string, value float64, unit string) {
		rows = append(rows, report.Row{Case: system, Subject: subject, Metric: metric, Value: value, Unit: unit})
	}
	add("no copies", "transactions", report.Median(f.without), "/s")
	add("copies", "transactions", report.Median(f.with), "/s")
	add("copies", "to no copies", f.ratio(), "×")
	add("copies", "greatest age", f.oldest.Seconds(), "s")
	add("failover", "status said", f.said.Seconds(), "s")
	add("failover", "writes lost", f.lost.Seconds(), "s")
	add("failover", "serves after", f.outage.Seconds(), "s")
	return rows
}

// judge returns an error for each missed target. A short run judges no speed.
func (f *failover) judge(system string) (err error) {
	check := func(isMissed bool, format string, args ...any) {
		if isMissed {
			err = errors.Join(err, fmt.Errorf("%s: %s", system, fmt.Sprintf(format, args...)))
		}
	}
	check(f.lost > f.said, "%s of writes are lost, and the status said %s", f.lost, f.said)
	if report.IsShort() {
		return err
	}
	check(f.outage > maxOutage, "it serves again after %s; the target is %s", f.outage, maxOutage)
	if system == "btrfs" {
		worst := max(f.lost, f.oldest)
		check(worst > maxLost, "up to %s of writes can be lost; the target is %s", worst, maxLost)
	}
	check(f.oldest > core.DefaultMaxLoss, "the copy was %s old, which is more than max_loss", f.oldest)
	check(f.ratio() < minThroughput, "copies leave %.2f of the throughput; the target is %.1f", f.ratio(), minThroughput)
	return err
}
