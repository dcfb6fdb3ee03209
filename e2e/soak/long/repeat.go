package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/e2e/soak/catalog"
)

// pausesVariable in the environment makes the parent of a job pause it.
const pausesVariable = "INSTAR_TEST_PAUSES"

// runRepeated runs the short tests of some folders again and again. Without parts, it takes the folders that have
// changed since the last release.
func runRepeated(ctx context.Context, o options, folders []string, s *scheduler) error {
	chosen := o.parts
	if len(chosen) == 0 {
		changes, err := repository(".").changesSinceRelease()
		if err != nil {
			return err
		}
		chosen = changedFolders(changes, folders)
	}

	jobs, err := roundsOf(chosen, o.rounds)
	if err != nil {
		return err
	}

	s.triesOnce = true
	s.record = func(job, result) error { return nil }
	outcome, err := s.run(ctx, jobs)
	if err != nil {
		return err
	}

	outcome.print(s.out)
	if len(outcome.failed) > 0 {
		return errFailed
	}
	return ctx.Err()
}

// changedFolders returns those of the folders that have a changed file, newest first.
func changedFolders(changes []change, folders []string) []string {
	var changed []string
	for _, file := range slices.Concat(changes...) {
		folder := "./" + path.Dir(file)
		if slices.Contains(folders, folder) && !slices.Contains(changed, folder) {
			changed = append(changed, folder)
		}
	}
	return changed
}

// roundsOf returns the first round of each folder that has short tests, then the second one, and so on.
func roundsOf(folders []string, rounds int) ([]job, error) {
	var tested []string
	for _, folder := range folders {
		tests, err := catalog.Read(folder)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(tests, func(t catalog.Test) bool { return t.IsShort }) {
			tested = append(tested, path.Clean(folder))
		}
	}
	if len(tested) == 0 {
		return nil, fmt.Errorf("no short test is in the folders [%s]; name one, such as PART=core/spec",
			strings.Join(folders, " "))
	}

	var jobs []job
	for round := range rounds {
		for _, folder := range tested {
			jobs = append(jobs, job{folder: folder, round: round + 1})
		}
	}
	return jobs, nil
}

// pauseAtRandom stops a process again and again, as a busy machine would, while its timers and children go on. It
// returns when the process has ended. The children are spared, because tests stop some of them on purpose.
func pauseAtRandom(process *os.Process) {
	for {
		<-time.After(rand.N(200 * time.Millisecond))
		if process.Signal(syscall.SIGSTOP) != nil {
			return
		}

		longest := 100 * time.Millisecond
		if rand.N(10) == 0 {
			longest = time.Second
		}
		<-time.After(rand.N(longest))
		_ = process.Signal(syscall.SIGCONT) // it may have been killed
	}
}
