// Command long runs the long tests, each in a process of its own. .ci/soak starts it at the top of the repository:
//
//	long [-changed] [-budget DURATION] [-ledger FILE] [-race] [-list] [PART…] <FOLDERS
//	long -repeat ROUNDS [-budget DURATION] [FOLDER…] <FOLDERS
//
// It reads the folders with tests from its input, and runs the tests of the parts that are owed: those that have not
// passed with what they depend on now. The longest come first, and with a budget those that have waited longest. With
// -changed, those come first that the commits since the last release concern. A test that fails runs once more, alone.
//
// With -repeat, it looks for short tests that fail by chance: it runs them in random orders, and pauses them at random.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/sdk/kit/english"
)

const (
	ledgerFile = "build/soak.json"
	owedFile   = "build/soak-owed.txt"

	// overtime is how long the tests that run at the end of a budget may go on.
	overtime = 8 * time.Minute

	// placesPerCore limits the jobs that wait side by side, because they may all get busy at once.
	placesPerCore = 3
)

var errFailed = errors.New("a test has failed")

type options struct {
	byChanges bool
	budget    time.Duration
	ledger    string
	isRaced   bool
	onlyLists bool
	rounds    int
	parts     []string
}

func main() {
	adoptIfAsked()

	var o options
	flag.BoolVar(&o.byChanges, "changed", false, "begin with what the commits since the last release concern")
	flag.DurationVar(&o.budget, "budget", 0, "begin no test after this time; 0: no limit")
	flag.StringVar(&o.ledger, "ledger", ledgerFile, "the file that remembers what has passed")
	flag.BoolVar(&o.isRaced, "race", false, "give the race detector to the tests, and to the programs that they start")
	flag.BoolVar(&o.onlyLists, "list", false, "print the tests in their order, and run none")
	flag.IntVar(&o.rounds, "repeat", 0, "run the short tests of the folders this often")
	flag.Parse()
	o.parts = flag.Args()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	input, err := io.ReadAll(os.Stdin)
	if err != nil {
		return err
	}
	folders := strings.Fields(string(input))

	apart, err := filepath.Abs(".ci/apart")
	if err != nil {
		return err
	}
	s := &scheduler{
		out: os.Stdout, places: placesPerCore * runtime.NumCPU(), load: new(processors).load,
		budget: o.budget, overtime: overtime, stopsAtFailure: o.byChanges,
		execute: newExecutor(os.TempDir(), apart).execute,
	}

	if o.rounds > 0 {
		return runRepeated(ctx, o, folders, s)
	}
	return runOwed(ctx, o, folders, s)
}

func runOwed(ctx context.Context, o options, folders []string, s *scheduler) error {
	all, err := findJobs(folders, cmp.Or(os.Getenv("SUITE"), "trixie"))
	if err != nil {
		return err
	}
	if o.isRaced {
		all = withRaceDetector(all)
		s.places = runtime.NumCPU() // with the detector, a test that waits needs much of a processor
	}
	all, err = ofParts(all, o.parts)
	if err != nil {
		return err
	}

	repo := repository(".")
	keys, err := repo.keysOf(all, o.ledger)
	if err != nil {
		return err
	}
	past, err := openLedger(o.ledger, keys)
	if err != nil {
		return err
	}

	queue, err := o.order(repo, past, past.owed(all))
	if err != nil {
		return err
	}
	if o.onlyLists {
		for _, j := range queue {
			fmt.Println(j)
		}
		return nil
	}

	s.record = past.record
	outcome, err := s.run(ctx, queue)
	if err != nil {
		return err
	}

	if err := past.save(); err != nil {
		return err
	}
	if !o.byChanges && len(o.parts) == 0 {
		past.printCosts(os.Stdout, all)
	}
	if len(o.parts) > 0 {
		fmt.Printf("The next lines are only about %s. `make soak LIST=1` names all that is owed.\n",
			english.Some(o.parts, 3))
	}
	return finish(ctx, outcome, past, past.owed(all))
}

// order returns the owed jobs that this run takes, in their order.
func (o options) order(repo repository, past *ledger, owed []job) ([]job, error) {
	if !o.byChanges {
		if o.budget == 0 {
			past.sortLongestFirst(owed)
		}
		return withLoneJobsLast(owed), nil
	}

	version, err := repo.version()
	if err != nil {
		return nil, err
	}
	changes, err := repo.changesSinceRelease()
	if err != nil {
		return nil, err
	}

	queue := slices.DeleteFunc(owed, func(j job) bool { return j.takesHours })
	sortByChanges(queue, changes, version)
	return queue, nil
}

// withLoneJobsLast keeps the order otherwise. In the middle of a queue, each lone job would wait until all others end.
func withLoneJobsLast(jobs []job) []job {
	var shared, lone []job
	for _, j := range jobs {
		if j.isAlone {
			lone = append(lone, j)
		} else {
			shared = append(shared, j)
		}
	}
	return append(shared, lone...)
}

// finish prints the last lines, and returns an error if the run does not count as a success.
func finish(ctx context.Context, o outcome, past *ledger, owed []job) error {
	if err := writeOwed(owedFile, owed); err != nil {
		return err
	}
	past.printOwed(os.Stdout, owed)
	o.print(os.Stdout)

	switch {
	case len(o.failed) > 0:
		return errFailed
	case ctx.Err() != nil:
		return errors.New("interrupted; the same command goes on with what is owed")
	}
	return nil
}
