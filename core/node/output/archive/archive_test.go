package archive

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

// driver has the output of one instance.
type driver struct {
	keeps     int // lines; 0: all
	isUntimed bool

	mu                     sync.Mutex
	lines                  []sdk.LogLine
	changed                chan struct{}
	calls, sent, followers int
}

func (d *driver) write(texts ...string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, text := range texts {
		line := sdk.LogLine{Stream: "stdout", Text: text}
		if !d.isUntimed {
			line.Time = time.Now()
		}
		d.lines = append(d.lines, line)
	}
	if d.changed != nil {
		close(d.changed)
	}
	d.changed = make(chan struct{})
}

// takeCounts returns the current followers, and the calls and lines since it was last called.
func (d *driver) takeCounts() (followers, calls, sent int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	followers, calls, sent = d.followers, d.calls, d.sent
	d.calls, d.sent = 0, 0
	return followers, calls, sent
}

func (d *driver) logs(ctx context.Context, opts sdk.LogOptions, line func(sdk.LogLine) error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.calls++
	next := 0
	for _, limit := range []int{d.keeps, opts.Tail} {
		if limit > 0 {
			next = max(next, len(d.lines)-limit)
		}
	}
	for ctx.Err() == nil {
		for ; next < len(d.lines); next++ {
			d.sent++
			if err := line(d.lines[next]); err != nil {
				return err
			}
		}
		if !opts.Follow {
			return nil
		}
		changed := d.changed
		d.followers++
		d.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		d.mu.Lock()
		d.followers--
	}
	return ctx.Err()
}

func (d *driver) source(id string, revision int) Source {
	d.write()
	service, _, _ := strings.Cut(id, "-")
	return Source{
		Service: service, Instance: id, Revision: revision, Logs: d.logs,
		Hider: func(context.Context) (*Hider, error) { return NewHider("hunter2", "(pw)"), nil },
	}
}

func record(t *testing.T, a *Archive, source Source) *Recording {
	t.Helper()
	r := a.Record(t.Context(), source)
	t.Cleanup(r.Close)
	return r
}

func newArchive(t *testing.T, limits Limits) *Archive {
	t.Helper()
	return New(Config{Limits: limits, Dir: t.TempDir(), Node: "n1", Logger: hclog.NewNullLogger()})
}

func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func found(ctx context.Context, a *Archive, search core.LogSearch) (texts []string) {
	for entry := range a.Search(ctx, search) {
		if entry.Missing != "" {
			entry.Line.Text = "MISSING"
		}
		texts = append(texts, entry.Line.Text)
	}
	return texts
}

func wantLines(t *testing.T, a *Archive, search core.LogSearch, want string) {
	t.Helper()
	search.Service = "web"
	if got := strings.Join(found(t.Context(), a, search), " "); got != want {
		t.Errorf("%+v finds %q, want %q", search, got, want)
	}
}

func TestEachLineIsKeptOnce(t *testing.T) {
	for name, d := range map[string]*driver{
		"times": {}, "no times": {isUntimed: true},
		"times, short log": {keeps: 5}, "no times, short log": {isUntimed: true, keeps: 5},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := newArchive(t, Limits{})
				r := record(t, a, d.source("web-a", 1))
				d.write("a", "a", "hunter2")
				wantLines(t, a, core.LogSearch{}, "a a (pw)")
				d.write("a")
				pass(time.Hour)
				r.Close()
				d.write("b", "c") // while the daemon is down
				a = New(a.cfg)
				r = record(t, a, d.source("web-a", 1))
				pass(time.Hour)
				d.write("d", "e")
				r.BeforeDestroy(t.Context(), true)
				d.write("bye")
				r.AfterDestroy()
				wantLines(t, a, core.LogSearch{}, "a a (pw) a b c d e bye")
				if ended := a.Ended(t.Context(), "web", ""); len(ended) != 1 || len(ended[0].Lines) != 9 {
					t.Errorf("ended: %+v", ended)
				}
			})
		})
	}
}

func TestLineWhoseTimeWasEstimatedIsKeptOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, d := newArchive(t, Limits{}), &driver{}
		record(t, a, d.source("web-a", 1))
		d.write("a", "b", "c")
		wantLines(t, a, core.LogSearch{}, "a b c")
		pass(50 * time.Millisecond)
		d.lines = d.lines[:1]
		d.write("b", "c", "d")
		wantLines(t, a, core.LogSearch{}, "a b c d")
	})
}

func TestOnlyInstancesThatWriteAreFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, d := newArchive(t, Limits{}), &driver{}
		record(t, a, d.source("web-a", 1))
		for range 100 {
			d.write(make([]string, 100)...)
			pass(10 * time.Second)
		}
		if followers, _, _ := d.takeCounts(); followers != 1 {
			t.Errorf("an active instance has %d followers", followers)
		}
		pass(time.Hour)
		d.takeCounts()
		pass(time.Hour)
		if followers, calls, sent := d.takeCounts(); followers != 0 || calls > 6 || sent > calls*shortTail {
			t.Errorf("a quiet hour has cost %d followers, %d calls and %d lines", followers, calls, sent)
		}
		d.write(make([]string, 3*shortTail)...)
		if got := len(found(t.Context(), a, core.LogSearch{Service: "web"})); got != len(d.lines) {
			t.Errorf("%d of %d lines are kept", got, len(d.lines))
		}
	})
}

func TestSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, drivers, start := newArchive(t, Limits{}), []*driver{{}, {}}, time.Now()
		record(t, a, drivers[0].source("web-a", 1))
		record(t, a, drivers[1].source("web-b", 2))
		const day = 24 * time.Hour
		for i, text := range []string{"one", "Error", "three", "error", "five"} {
			drivers[i%2].write(text)
			pass(day)
		}
		for want, search := range map[string]core.LogSearch{
			"one Error three error five": {},
			"Error error":                {Text: "error"},
			"Error":                      {Text: "Error"},
			"one three five":             {Revision: 1},
			"error":                      {Instance: "web-b", Tail: 1},
			"three error five":           {Tail: 3},
			"Error three":                {Since: start.Add(day), Until: start.Add(2 * day)},
		} {
			wantLines(t, a, search, want)
		}
		if ended := a.Ended(t.Context(), "web", ""); ended != nil {
			t.Errorf("running instances have ended: %+v", ended)
		}
		pass(4*day + time.Hour)
		wantLines(t, a, core.LogSearch{}, "error five")
	})
}

func TestLinesWaitForTheSecretsAndTheDisk(t *testing.T) {
	a, d := newArchive(t, Limits{}), &driver{}
	source, failures := d.source("web-a", 1), 1
	hider := source.Hider
	source.Hider = func(ctx context.Context) (*Hider, error) {
		failures--
		if failures == 0 {
			return nil, errors.New("no voter")
		}
		return hider(ctx)
	}
	record(t, a, source)
	d.write("hunter2")
	wantLines(t, a, core.LogSearch{}, "MISSING")
	obstacle := filepath.Join(a.cfg.Dir, "web")
	must(t, os.WriteFile(obstacle, nil, 0o600))
	wantLines(t, a, core.LogSearch{}, "MISSING")
	must(t, os.Remove(obstacle))
	wantLines(t, a, core.LogSearch{}, "(pw)")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestLimits(t *testing.T) {
	a, quiet, noisy := newArchive(t, Limits{Size: 1 << 20}), &driver{}, &driver{}
	record(t, a, quiet.source("web-a", 1))
	record(t, a, noisy.source("noise-a", 1))
	quiet.write("rare")
	wantLines(t, a, core.LogSearch{}, "rare")
	noisy.write(append(slices.Repeat([]string{strings.Repeat("x", 1000)}, 5000), "last")...)
	kept := found(t.Context(), a, core.LogSearch{Service: "noise"})
	if len(kept) < 900 || len(kept) > 1100 || kept[len(kept)-1] != "last" {
		t.Errorf("%d lines of 1 KB are kept, want the last MiB", len(kept))
	}
	if kept[0] != "MISSING" {
		t.Error("the search does not say that lines were removed")
	}
	wantLines(t, a, core.LogSearch{}, "rare")

	segments, _ := a.list("web")
	must(t, os.Chtimes(segments[0].path, time.Time{}, time.Now().Add(-DefaultAge-time.Hour)))
	must(t, a.Prune())
	if left, _ := a.list("web"); left != nil {
		t.Errorf("expired files stay: %v", left)
	}
}

func TestOutputOfEarlierReleasesStays(t *testing.T) {
	a := newArchive(t, Limits{})
	must(t, os.Mkdir(filepath.Join(a.cfg.Dir, "web"), 0o700))
	must(t, os.WriteFile(filepath.Join(a.cfg.Dir, "web", "web-a.json"), fmt.Appendf(nil,
		`{"instance":"web-a","service":"web","revision":3,"ended":%q,"lines":[{"stream":"stderr","text":"old"}]}`,
		time.Now().Format(time.RFC3339)), 0o600))
	New(a.cfg)
	wantLines(t, New(a.cfg), core.LogSearch{Revision: 3}, "old")
}

func TestMergeOpensOnlyPartsThatOverlap(t *testing.T) {
	open, most := 0, 0
	parts := make([]Part, 1000)
	for i := range parts {
		start := time.Unix(int64(2*i), 0)
		parts[i] = Part{Start: start, Entries: func(yield func(core.LogEntry) bool) {
			open++
			most = max(most, open)
			defer func() { open-- }()
			if yield(core.LogEntry{Line: core.LogLine{Time: start}}) {
				yield(core.LogEntry{Line: core.LogLine{Time: start.Add(3 * time.Second)}})
			}
		}}
	}
	all := slices.Collect(Merge(parts))
	isSorted := slices.IsSortedFunc(all, func(a, b core.LogEntry) int { return a.Line.Time.Compare(b.Line.Time) })
	if len(all) != 2000 || !isSorted || most != 2 {
		t.Errorf("%d lines, sorted: %v, %d parts open at once", len(all), isSorted, most)
	}
}
