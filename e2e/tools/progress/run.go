package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/sdk/kit/english"
)

// event is a line of `go test -json`.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

// name identifies a test, or with an empty test a package.
type name struct{ pkg, test string }

func (n name) String() string { return strings.TrimSpace(n.pkg + " " + n.test) }

// run is the state of a `go test`.
type run struct {
	out             io.Writer
	began, lastLine time.Time
	output          map[name][]string // of tests and packages that have not ended
	running         map[name]bool     // without subtests and paused tests
	passed          int
	failed          []string
	failures        failures
	leftOut         map[string][]string // tests by reason
	inapplicable    int                 // checks of the conformance suites that do not apply to their driver
}

func newRun(out io.Writer) *run {
	now := time.Now()
	return &run{
		out: out, began: now, lastLine: now,
		output: map[name][]string{}, running: map[name]bool{}, leftOut: map[string][]string{},
	}
}

// say prints a line with the time since the start.
func (r *run) say(format string, args ...any) {
	r.lastLine = time.Now()
	seconds := int(r.lastLine.Sub(r.began).Seconds())
	fmt.Fprintf(r.out, "%2d:%02d %s\n", seconds/60, seconds%60, fmt.Sprintf(format, args...))
}

// read handles one line of input.
func (r *run) read(line string) {
	var e event
	if json.Unmarshal([]byte(line), &e) != nil {
		fmt.Fprint(r.out, line)
		return
	}
	n := name{strings.TrimPrefix(e.Package, "github.com/instarhq/instar/"), e.Test}
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") {
			r.output[n] = append(r.output[n], e.Output)
		}
	case "run", "cont":
		if !strings.Contains(n.test, "/") {
			r.running[n] = true
		}
	case "pause":
		delete(r.running, n)
	case "pass", "skip", "fail":
		r.end(n, e)
		delete(r.running, n)
		delete(r.output, n)
	}
}

// end reports the result of a test or package.
func (r *run) end(n name, e event) {
	switch {
	case e.Action == "fail":
		r.fail(n, e.Elapsed)
	case e.Action == "skip" && n.test != "":
		r.skip(n)
	case e.Action == "pass" && n.test != "":
		r.passed++
		if e.Elapsed >= silence.Seconds() && !strings.Contains(n.test, "/") {
			r.say("ok   %s (%.0f s)", n, e.Elapsed)
		}
	case e.Action == "pass":
		r.say("ok   %s (%.0f s)", n, e.Elapsed)
	}
}

// inapplicableCheck matches the reasons with which the conformance suites skip a check. They have some forty.
var inapplicableCheck = regexp.MustCompile(`^(not run: |the driver does not declare capability )`)

// skip notes a test that was left out. Checks that do not apply are only counted, because no reader can act on them.
func (r *run) skip(n name) {
	reason := reasonOf(r.output[n])
	if inapplicableCheck.MatchString(reason) {
		r.inapplicable++
		return
	}

	r.leftOut[reason] = append(r.leftOut[reason], n.test)
}

// fail prints the output of a failed test. A package that has crashed or timed out has the cause in the output of a
// test that has not ended.
func (r *run) fail(n name, seconds float64) {
	r.failed = append(r.failed, n.String())
	r.say("FAIL %s (%.0f s)", n, seconds)
	var output []string
	for other, lines := range r.output {
		if other == n || n.test == "" && other.pkg == n.pkg {
			fmt.Fprint(r.out, strings.Join(lines, ""))
			output = append(output, lines...)
			delete(r.output, other)
		}
	}
	r.failures.add(n, output)
	if n.test == "" {
		maps.DeleteFunc(r.running, func(other name, _ bool) bool { return other.pkg == n.pkg })
	}
}

var logged = regexp.MustCompile(`^\s+\S+\.go:\d+: +(\S.*)`)

// reasonOf returns the message of t.Skip: the last one that the test has logged, and that is not empty.
func reasonOf(output []string) string {
	for _, line := range slices.Backward(output) {
		if m := logged.FindStringSubmatch(line); m != nil {
			return m[1]
		}
	}
	return "no reason given"
}

// showRunning says what the run waits for.
func (r *run) showRunning() {
	var names []string
	for n := range r.running {
		names = append(names, n.test)
	}
	r.say("…    %s", cmp.Or(few(names), "compiling"))
}

// few lists the first three names.
func few(names []string) string {
	slices.Sort(names)
	return english.Some(names, 3)
}

// finish prints the last lines, and returns the exit status. A run without a passed test fails, because a wrong pattern
// would otherwise pass for ever.
func (r *run) finish() int {
	if r.inapplicable > 0 {
		r.say("left out, as expected (all drivers share one suite, and these checks do not apply): %d", r.inapplicable)
	}
	for _, reason := range slices.Sorted(maps.Keys(r.leftOut)) {
		r.say("left out (%s): %s", reason, few(r.leftOut[reason]))
	}
	for _, failed := range r.failed {
		r.say("FAIL %s", failed)
	}
	r.say("%d passed, %d failed", r.passed, len(r.failed))
	if len(r.failed) > 0 || r.passed == 0 {
		return 1
	}
	return 0
}
