package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/lib/patroni"
)

const (
	archiveGoal     = 0.1 // the share of the throughput that archiving may cost
	recoverySeconds = 30  // a recovery may take so much longer than by hand, or goalFactor times as long
)

var (
	onlyArchive = flag.Bool("only-archive", false, "measure only the archive and the recovery")
	scale       = flag.Int("scale", 10, "the first recovery has so many times 100,000 rows, and the second ten times more")
)

// runArchive measures what the archive costs, and a recovery from it, on a site of its own.
func runArchive(ctx context.Context, programs string) (err error) {
	s, err := patroni.Open(ctx, patroni.Options{Bin: programs})
	defer func() { err = errors.Join(err, s.Close()) }()
	if err != nil {
		return err
	}
	store, err := patroni.StartStore(ctx, s.Dir)
	if err != nil {
		return err
	}
	defer store.Close()

	if err := store.Serve(ctx, s); err != nil {
		return err
	}
	if err := s.DeployWithArchive(ctx); err != nil {
		return err
	}
	if _, err := s.Shell(ctx, "instar task pause pg"); err != nil {
		return err
	}

	recovery, byHand, err := measureRecoveries(ctx, s, *scale)
	if err != nil {
		return fmt.Errorf("recovery: %w", err)
	}
	with, without, err := measureArchiving(ctx, s)
	if err != nil {
		return fmt.Errorf("archiving: %w", err)
	}

	// The rounds without archiving have left gaps.
	for _, statement := range []string{"alter system reset all", "select pg_reload_conf()"} {
		if _, err := s.QueryAsSuperuser(ctx, statement); err != nil {
			return err
		}
	}
	large, largeByHand, err := measureRecoveries(ctx, s, 10**scale)
	if err != nil {
		return fmt.Errorf("large recovery: %w", err)
	}

	err = report.Write(os.Stdout, "ensemble-archive", []report.Row{
		{Case: "archiving", Subject: "on", Metric: "throughput", Value: with, Unit: "tx/s"},
		{Case: "archiving", Subject: "off", Metric: "throughput", Value: without, Unit: "tx/s"},
		{Case: "recovery", Subject: "instar, three members", Metric: "time", Value: recovery, Unit: "s"},
		{Case: "recovery", Subject: "pgBackRest, one server", Metric: "time", Value: byHand, Unit: "s"},
		{Case: "large recovery", Subject: "instar, three members", Metric: "time", Value: large, Unit: "s"},
		{Case: "large recovery", Subject: "pgBackRest, one server", Metric: "time", Value: largeByHand, Unit: "s"},
	})
	if report.IsShort() {
		return err
	}
	if cost := 1 - with/without; cost > archiveGoal {
		err = errors.Join(err, fmt.Errorf("archiving costs %.2f of the throughput; the goal is %.2f", cost, archiveGoal))
	}
	if goal := max(goalFactor*byHand, byHand+recoverySeconds); recovery > goal {
		err = errors.Join(err, fmt.Errorf("recovery: %.1f s is above the goal of %.1f s", recovery, goal))
	}
	return err
}

// byHandScript recovers one server in the directory $0 to the time $1, and wants $2 rows.
const byHandScript = `cd "$0"; export PATH=/usr/lib/postgresql/17/bin:/usr/bin PGBACKREST_SPOOL_PATH=$PWD
	pgbackrest restore --config=$PWD/conf --lock-path=$PWD --stanza=pg_1 --pg1-path=$PWD/data \
		--type=time --target="$1" --target-action=promote --archive-mode=off
	echo local all all peer >hba
	pg_ctl start -t 3600 -D data -l log -o "-h '' -k $PWD -p 5432 --ssl=off --hba_file=$PWD/hba --ident_file=/dev/null" ||
		{ cat log; exit 1; }
	until psql -h $PWD -Atc 'select pg_is_in_recovery()' | grep -qx f; do test -e data/postmaster.pid; sleep 0.2; done
	psql -h $PWD app -Atc 'select count(*) from pgbench_accounts' | grep -x "$2"
	pg_ctl stop -D data -m immediate; rm -r data`

// fill creates the tables of pgbench. The small ones are only in the WAL, and the large ones in a base backup.
func fill(ctx context.Context, s *patroni.Site, size int) error {
	if _, err := pgbench(ctx, s, "--initialize", "--scale", fmt.Sprint(size)); err != nil || size == *scale {
		return err
	}

	// pgBackRest records the end of a backup in whole seconds.
	_, err := s.Shell(ctx, "instar wait pg; instar task run pg archive-backup; sleep 1")
	return err
}

// measureRecoveries returns the seconds of an apply, and of pgBackRest by hand on the spare machine.
func measureRecoveries(ctx context.Context, s *patroni.Site, size int) (recovery, byHand float64, err error) {
	name, rows := fmt.Sprint("pg-x", size), fmt.Sprint(size*100_000)
	if err := fill(ctx, s, size); err != nil {
		return 0, 0, err
	}

	target := time.Now().UTC().Format("2006-01-02 15:04:05.000000-07")
	_, err = s.Shell(ctx, `instar task run pg archive-check || { sleep 15; instar task run pg archive-check; }
		cat modules/postgres/pgbackrest.conf ~/secrets/archive.conf >../n4/conf; chown -R postgres ../n4`)
	if err != nil {
		return 0, 0, err
	}

	began := time.Now()
	_, err = machine.Execute(ctx, s.Wrap(s.Machines[patroni.Size], "setpriv", "--reuid=postgres", "--regid=postgres",
		"--clear-groups", "sh", "-ec", byHandScript, s.Dir+"/n4", target, rows)...)
	if err != nil {
		return 0, 0, err
	}
	byHand = time.Since(began).Seconds()

	s.Ensembles[name] = patroni.Recovery("pg", target)
	defer delete(s.Ensembles, name)
	if err := s.Declare(); err != nil {
		return 0, 0, err
	}
	began = time.Now()
	if _, err := s.Shell(ctx, "instar apply . -yes"); err != nil {
		return 0, 0, err
	}
	recovery = time.Since(began).Seconds()
	fmt.Printf("recovery of %s rows: %.1f s; by hand: %.1f s\n", rows, recovery, byHand)

	_, err = s.Shell(ctx, fmt.Sprintf(`instar run %s-3 -- psql -h pg-3 app -P pager=off \
		-c 'select count(*) from pgbench_accounts' | grep -w %s
		instar service delete %[1]s -yes -wait`, name, rows))
	return recovery, byHand, err
}

// measureArchiving returns the median throughput with and without archiving, which it switches in turn.
func measureArchiving(ctx context.Context, s *patroni.Site) (with, without float64, err error) {
	settings := [2][]string{
		{"alter system reset all"},
		{"alter system set archive_command = 'true'", "alter system set archive_timeout = 0"},
	}

	var values [2][]float64
	for range *rounds {
		for i, statements := range settings {
			// Each round begins after a checkpoint, so all write as many whole pages.
			for _, statement := range append(statements, "select pg_reload_conf()", "checkpoint") {
				if _, err := s.QueryAsSuperuser(ctx, statement); err != nil {
					return 0, 0, err
				}
			}

			value, err := measureThroughput(ctx, s, patroni.Roles{})
			if err != nil {
				return 0, 0, err
			}
			fmt.Printf("archiving %t: %.1f tx/s\n", i == 0, value)
			values[i] = append(values[i], value)
		}
	}
	return report.Median(values[0]), report.Median(values[1]), nil
}
