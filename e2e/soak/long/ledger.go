package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/english"
)

// ledger remembers on which version each job has passed last. It is written after each job, so a run can be killed.
type ledger struct {
	path    string
	version string // that is tested now
	entries map[string]entry
}

type entry struct {
	PassedOn string    `json:"passed_on,omitempty"`
	Seconds  int       `json:"seconds,omitempty"` // of that pass
	Tried    time.Time `json:"tried"`
}

func openLedger(path, version string) (*ledger, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}

	l := &ledger{path: path, version: version, entries: map[string]entry{}}
	if err := durable.ReadJSON(path, &l.entries); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("reading %s: %w; remove it to begin again", path, err)
	}
	return l, nil
}

func (l *ledger) record(j job, r result) error {
	e := l.entries[j.String()]
	e.Tried = time.Now().UTC()
	if r.err == nil {
		e.PassedOn, e.Seconds = l.version, int(r.took.Seconds())
	}

	l.entries[j.String()] = e
	return durable.WriteJSON(l.path, l.entries)
}

// owed returns the jobs that have not passed on this version. Those whose last attempt is oldest come first, so one
// that keeps failing does not hold up the others.
func (l *ledger) owed(jobs []job) []job {
	owed := slices.DeleteFunc(slices.Clone(jobs), func(j job) bool { return l.entries[j.String()].PassedOn == l.version })
	slices.SortStableFunc(owed, func(a, b job) int {
		return l.entries[a.String()].Tried.Compare(l.entries[b.String()].Tried)
	})
	return owed
}

// printOwed prints a line for each folder.
func printOwed(out io.Writer, owed []job, version string) {
	if len(owed) == 0 {
		fmt.Fprintf(out, "Nothing is owed: all have passed on %s. To run them again, remove %s.\n", version, ledgerFile)
		return
	}

	byFolder := map[string][]string{}
	for _, j := range owed {
		name := j.test.Name
		if j.isStep() {
			name = "as a whole"
		}
		byFolder[j.folder] = append(byFolder[j.folder], name)
	}

	fmt.Fprintf(out, "Left out, and still owed on %s: %d. %s names them all, and `make soak` runs them.\n",
		version, len(owed), owedFile)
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
