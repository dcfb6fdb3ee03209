package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/e2e/soak/catalog"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/english"
)

// dearest is the number of jobs that the costs name.
const dearest = 20

// ledger remembers with which inputs each job has passed last, and what it has cost. It is written after each job, so a
// run can be killed.
type ledger struct {
	path string
	keys map[string]string // of the inputs that each job has now

	opened  time.Time // the beginning of this sitting
	earlier int       // the seconds of the sittings before it

	Jobs    map[string]entry `json:"jobs"`
	Seconds int              `json:"seconds"` // of all sittings
}

type entry struct {
	PassedWith string    `json:"passed_with,omitempty"` // a key
	Seconds    int       `json:"seconds,omitempty"`     // of that pass
	Processor  int       `json:"processor_seconds,omitempty"`
	Failures   int       `json:"failures,omitempty"` // of all attempts
	Tried      time.Time `json:"tried"`
}

func openLedger(path string, keys map[string]string) (*ledger, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}

	l := &ledger{path: path, keys: keys, opened: time.Now(), Jobs: map[string]entry{}}
	if err := durable.ReadJSON(path, l); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("reading %s: %w; remove it to begin again", path, err)
	}
	l.earlier = l.Seconds
	return l, nil
}

func (l *ledger) record(j job, r result) error {
	e := l.Jobs[j.String()]
	e.Tried = time.Now().UTC()
	if r.err == nil {
		e.PassedWith = l.keys[j.String()]
		e.Seconds, e.Processor = int(r.took.Seconds()), int(r.processor.Seconds())
	} else if !errors.Is(r.err, errSkipped) {
		e.Failures++
	}

	l.Jobs[j.String()] = e
	return l.save()
}

// save writes the ledger, with the time that this sitting has taken so far.
func (l *ledger) save() error {
	l.Seconds = l.earlier + int(time.Since(l.opened).Seconds())
	return durable.WriteJSON(l.path, l)
}

// owed returns the jobs that have not passed with their present inputs. Those whose last attempt is oldest come first,
// so one that keeps failing does not hold up the others.
func (l *ledger) owed(jobs []job) []job {
	owed := slices.DeleteFunc(slices.Clone(jobs), func(j job) bool {
		return l.Jobs[j.String()].PassedWith == l.keys[j.String()]
	})
	slices.SortStableFunc(owed, func(a, b job) int {
		return l.Jobs[a.String()].Tried.Compare(l.Jobs[b.String()].Tried)
	})
	return owed
}

// sortLongestFirst lets the short jobs fill the gaps at the end of a run. A step or a test of hosts that has never
// passed counts as the longest.
func (l *ledger) sortLongestFirst(jobs []job) {
	length := func(j job) int {
		e := l.Jobs[j.String()]
		isKnownToBeLong := j.isStep() || j.test.Kind == catalog.Host
		if e.PassedWith == "" && isKnownToBeLong {
			return math.MaxInt
		}
		return e.Seconds
	}
	slices.SortStableFunc(jobs, func(a, b job) int { return cmp.Compare(length(b), length(a)) })
}

// printCosts prints the jobs that need the processors longest, and the sums.
func (l *ledger) printCosts(out io.Writer, jobs []job) {
	jobs = slices.Clone(jobs)
	slices.SortStableFunc(jobs, func(a, b job) int {
		return cmp.Compare(l.Jobs[b.String()].Processor, l.Jobs[a.String()].Processor)
	})

	var sum entry
	fmt.Fprintln(out, "processor      time  the dearest jobs")
	for i, j := range jobs {
		e := l.Jobs[j.String()]
		sum.Seconds += e.Seconds
		sum.Processor += e.Processor
		sum.Failures += e.Failures
		if i < dearest {
			fmt.Fprintf(out, "%7d s %7d s  %s\n", e.Processor, e.Seconds, j)
		}
	}
	fmt.Fprintf(out, "%7d s %7d s  all that have passed\n", sum.Processor, sum.Seconds)
	fmt.Fprintf(out, "All sittings of this ledger took %s. Failed attempts: %d.\n",
		time.Duration(l.Seconds)*time.Second, sum.Failures)
}

// printOwed prints a line for each folder.
func (l *ledger) printOwed(out io.Writer, owed []job) {
	if len(owed) == 0 {
		fmt.Fprintf(out, "Nothing is owed. To run all again, remove %s.\n", l.path)
		return
	}

	byFolder := map[string][]string{}
	for _, j := range owed {
		name := cmp.Or(strings.TrimSpace(strings.TrimPrefix(j.String(), j.folder)), "as a whole")
		byFolder[j.folder] = append(byFolder[j.folder], name)
	}

	fmt.Fprintf(out, "Left out, and still owed: %d. %s names them all, and `make soak` runs them.\n",
		len(owed), owedFile)
	for _, folder := range slices.Sorted(maps.Keys(byFolder)) {
		fmt.Fprintf(out, "  %s: %s\n", folder, english.Some(byFolder[folder], 3))
	}
}

func writeOwed(path string, owed []job) error {
	var text strings.Builder
	for _, j := range owed {
		fmt.Fprintln(&text, j)
	}
	return os.WriteFile(path, []byte(text.String()), 0o644)
}
