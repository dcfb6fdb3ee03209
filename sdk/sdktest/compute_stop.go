package sdktest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/sdk"
)

// computeStops has the checks of how a program ends, and that it never runs again.
var computeStops = []computeCheck{
	{"destroy/signal", "Destroy tells the program to stop, and gives it all of its grace period", checkStopSignal},
	{"destroy/no-grace", "Destroy with a grace period of 0 kills at once", checkNoGrace},
	{"destroy/remembered", "I4: a destroyed id is refused, also if it was unknown, and after Prune", checkRemembered},
	{"create/runs-once", "I4: neither a repeated Create nor a new process starts a program again", checkRunsOnce},
	{"terminal/grace", "a program whose client has gone has 10 seconds to stop", checkTerminalGrace},
	{"terminal/unattended", "a program with a terminal waits a minute for Attach, and is then stopped", checkUnattended},
}

// The time limits of terminals in the contract.
const (
	terminalGrace = 10 * time.Second
	attachWithin  = time.Minute
)

// stopsSlowly is a script that needs some seconds to stop after a stop signal. It ignores a second one.
const stopsSlowly = `trap 'trap "" TERM INT QUIT; kill -9 $!; sleep %d; echo stopped; exit 0' TERM INT QUIT
echo ` + endOfScript + `
while :; do sleep 3600 & wait; done`

func checkStopSignal(c *computeRun) {
	needed := c.endurance().Truncate(time.Second)
	spec := c.scripted(fmt.Sprintf(stopsSlowly, int(needed.Seconds())))
	spec.Grace = needed + c.boundedPatience()
	made := c.create(spec)
	c.awaitScript(spec.ID, 0)

	// The first call is that of a daemon that ends meanwhile. The next daemon calls again, and repeats its call as if it
	// had lost the answer.
	began := time.Now()
	if needed > 0 {
		interrupted, cancel := context.WithTimeout(c.Context(), needed/20)
		defer cancel()
		go func() { _ = c.Driver.Destroy(interrupted, spec.ID, spec.Grace) }() // it may fail
	}
	ended := make(chan error, 2)
	for n := range cap(ended) {
		time.AfterFunc(time.Duration(n+1)*needed/10, func() { ended <- c.Driver.Destroy(c.Context(), spec.ID, spec.Grace) })
	}

	var err error
	select {
	case err = <-ended:
	case <-time.After(needed + (spec.Grace-needed)*3/4):
		// Either the program has got no signal, or the driver always waits for the whole grace period.
		hasStopped := c.countWritten(made, "stopped") > 0
		err = c.awaitDestroy(ended, spec.Grace)
		if !hasStopped && time.Since(began) >= spec.Grace {
			c.Errorf("a program that ends at SIGTERM has run until the end of a grace period of %s: send the stop signal "+
				"first, so that it can finish its work", spec.Grace)
		}
	}
	if took := time.Since(began); took < needed {
		c.Errorf("Destroy with a grace period of %s has returned after %s, but the program needs %s to stop: kill it only "+
			"after DestroyRequest.grace, also if the call is cancelled or repeated", spec.Grace, took, needed)
	}

	if err := errors.Join(err, c.awaitDestroy(ended, spec.Grace)); err != nil {
		c.Errorf("Destroy: %v", err)
	}
	c.nothingOf(spec.ID)
}

func (c *computeRun) awaitDestroy(ended <-chan error, grace time.Duration) error {
	c.Helper()
	return within(c, grace+c.patience(), "Destroy", func(context.Context) error { return <-ended })
}

// countWritten returns how often an instance that is ending or has ended has written a line. It is no fault if the
// output cannot be read any more.
func (c *computeRun) countWritten(i sdk.Instance, line string) int {
	found := make(chan int, 1)
	read := Check{Run: func(t T) {
		var lines []string
		tolerant := &computeRun{T: t, ComputeFixture: c.ComputeFixture}
		if tolerant.declares(sdk.CapLogs) {
			lines = tolerant.output(i.ID, "stdout")
		} else {
			lines = strings.Split(c.Written(t, i), "\n")
		}
		found <- len(slices.DeleteFunc(lines, func(written string) bool { return written != line }))
	}}
	if Record(c.Context(), read, c.patience()).Status != Passed {
		return 0
	}
	return <-found
}

// checkNoGrace compares two calls, because it does not know how long the backend needs for a removal.
func checkNoGrace(c *computeRun) {
	c.needs(c.Stubborn != nil, "Stubborn")
	c.needsEndurance(c)
	measure := func(grace time.Duration) time.Duration {
		spec := c.spec()
		spec.Config, spec.Grace = c.Stubborn, grace
		c.create(spec)
		c.awaitStubborn(spec.ID)

		began := time.Now()
		err := within(c, c.patience(), "Destroy", func(ctx context.Context) error {
			return c.Driver.Destroy(ctx, spec.ID, grace)
		})
		if err != nil {
			c.Fatalf("Destroy with a grace period of %s of a program that ignores the stop signal: %v", grace, err)
		}
		return time.Since(began)
	}

	// A busy machine may delay one call, but a default delays all.
	var with, without time.Duration
	for range 3 {
		with, without = measure(time.Second), measure(0)
		if without < with+c.aWhile() {
			return
		}
	}
	c.Errorf("Destroy takes %s with a grace period of 0, and %s with 1s: 0 means at once, and not a default",
		without, with)
}

func checkRemembered(c *computeRun) {
	late := c.spec()
	c.destroy(late.ID)
	_, err := c.Driver.Create(c.Context(), late)
	wantCode(c, err, sdk.CodeConflict, "Create that arrives after the Destroy of its id, which was unknown then")
	if c.Failed() {
		return
	}

	var keep []string
	if late.Artifact.Digest != "" {
		keep = append(keep, late.Artifact.Digest)
	}
	if _, err := c.Driver.Prune(c.Context(), keep); err != nil {
		c.Fatalf("Prune: %v", err)
	}
	_, err = c.Driver.Create(c.Context(), late)
	wantCode(c, err, sdk.CodeConflict, "Create of a destroyed id after Prune, which must keep it for 30 days")
}

func checkRunsOnce(c *computeRun) {
	lasting, ending := c.scripted("cat /proc/sys/kernel/random/uuid"), c.scripted("echo run; exit 3")
	c.create(lasting)
	c.create(ending)
	first := append(c.awaitScript(lasting.ID, 1), endOfScript)
	failed := c.exited(ending.ID)
	exit := failed.Exit
	if runs := c.countWritten(failed, "run"); runs > 1 {
		c.Errorf("a program that fails has run %d times: turn off the restarts of the backend, because the daemon "+
			"replaces an instance that has exited", runs)
	}

	if c.Reopen != nil {
		c.reopen()
	}
	c.create(lasting)
	c.create(ending)
	throughout(c, c.aWhile()/10, "the programs are not started again", func() bool {
		if now := c.written(lasting.ID); !slices.Equal(now, first) {
			c.Errorf("a program that writes a random line at its start has written %q, and now %q", first, now)
		}
		if at := c.exited(ending.ID).Exit.At; !exit.At.IsZero() && at.After(exit.At) {
			c.Errorf("a program has exited at %s, and again at %s", exit.At, at)
		}
		return !c.Failed()
	})
}

func checkTerminalGrace(c *computeRun) {
	attacher := c.attacher()
	c.needsEndurance(c)
	spec := c.scripted(`trap "" HUP INT TERM; echo ` + endOfScript + `; while :; do sleep 1; done`)
	spec.Terminal = true
	c.create(spec)

	var left time.Time
	gone := errors.New("the client has gone")
	err := within(c, c.patience(), "Attach", func(ctx context.Context) error {
		return attacher.Attach(ctx, spec.ID, make(chan sdk.TerminalInput), func([]byte) error {
			left = time.Now()
			return gone
		})
	})
	if !errors.Is(err, gone) {
		c.Fatalf("Attach with a callback that fails: %v, want its error", err)
	}
	c.endsAfter(spec.ID, left, terminalGrace, "its client has gone")
}

func checkUnattended(c *computeRun) {
	c.needsCapability(sdk.CapTerminal)
	c.needsEndurance(c)
	spec := c.spec()
	spec.Terminal = true
	began := time.Now()
	c.create(spec)
	c.endsAfter(spec.ID, began, attachWithin, "Create without Attach")
}

// endsAfter checks that a program ends some time after an event, and not before.
func (c *computeRun) endsAfter(id string, since time.Time, span time.Duration, event string) {
	c.Helper()
	limit := span + terminalGrace + c.patience()
	eventually(c, limit, fmt.Sprintf("a program with a terminal is stopped %s after %s", span, event), func() bool {
		<-time.After(c.aWhile() / 10)
		i, err := c.Driver.Inspect(c.Context(), id)
		if err != nil {
			c.Fatalf("Inspect %s: %v", id, err)
		}
		return i.State == sdk.StateExited
	})
	if took := time.Since(since); took < span*9/10 {
		c.Errorf("a program with a terminal has ended %s after %s, want %s", took, event, span)
	}
}
