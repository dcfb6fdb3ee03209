// Command long runs the long tests, each in a process of its own. .ci/soak starts it at the top of the repository:
//
//	long [-changed] [-budget DURATION] [-list] [PART…] <FOLDERS
//
// It reads the folders with tests from its input, and runs the tests of the parts that have not passed on this commit.
// Those that have waited longest come first. With -changed, those come first that the commits since the last release
// concern. A test that fails runs once more, alone.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	ledgerFile = "build/soak.json"
	owedFile   = "build/soak-owed.txt"

	// overtime is how long the tests that run at the end of a budget may go on.
	overtime = 8 * time.Minute
)

var errFailed = errors.New("a long test has failed")

type options struct {
	byChanges bool
	budget    time.Duration
	onlyLists bool
	parts     []string
}

func main() {
	var o options
	flag.BoolVar(&o.byChanges, "changed", false, "begin with what the commits since the last release concern")
	flag.DurationVar(&o.budget, "budget", 0, "begin no test after this time; 0: no limit")
	flag.BoolVar(&o.onlyLists, "list", false, "print the tests in their order, and run none")
	flag.Parse()
	o.parts = flag.Args()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := runOwed(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
		os.Exit(1)
	}
}

func runOwed(ctx context.Context, o options) error {
	folders, err := io.ReadAll(os.Stdin)
	if err != nil {
		return err
	}
	all, err := findJobs(strings.Fields(string(folders)))
	if err != nil {
		return err
	}
	all, err = ofParts(all, o.parts)
	if err != nil {
		return err
	}

	repo := repository(".")
	version, err := repo.version()
	if err != nil {
		return err
	}
	past, err := openLedger(ledgerFile, version)
	if err != nil {
		return err
	}

	queue := past.owed(all)
	if o.byChanges {
		changes, err := repo.changesSinceRelease()
		if err != nil {
			return err
		}
		queue = slices.DeleteFunc(queue, func(j job) bool { return j.takesHours })
		sortByChanges(queue, changes, version)
	}
	if o.onlyLists {
		for _, j := range queue {
			fmt.Println(j)
		}
		return nil
	}

	s := &scheduler{
		out: os.Stdout, places: runtime.NumCPU() + 1, budget: o.budget, overtime: overtime, stopsAtFailure: o.byChanges,
		execute: newExecutor(os.TempDir()).execute, record: past.record,
	}
	outcome, err := s.run(ctx, queue)
	if err != nil {
		return err
	}
	return finish(ctx, outcome, past.owed(all), version)
}

// finish prints the last lines, and returns an error if the run does not count as a success.
func finish(ctx context.Context, o outcome, owed []job, version string) error {
	if err := writeOwed(owedFile, owed); err != nil {
		return err
	}
	printOwed(os.Stdout, owed, version)
	o.print(os.Stdout)

	switch {
	case len(o.failed) > 0:
		return errFailed
	case ctx.Err() != nil:
		return errors.New("interrupted; the same command goes on with what is owed")
	}
	return nil
}
