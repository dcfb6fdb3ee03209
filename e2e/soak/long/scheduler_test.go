package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/e2e/soak/catalog"
)

// play runs jobs on a fake clock. A job is NAME:MINUTES:RESULTS, with a letter for each attempt: p passes, f fails, and
// s is skipped. A name in upper case must run alone, and one that begins with x keeps the processors busy.
// play returns each attempt as NAME@MINUTE, and the last lines.
func play(ctx context.Context, t *testing.T, s *scheduler, script string) (attempts, last string) {
	t.Helper()
	var jobs []job
	minutes, results := map[string]int{}, map[string]string{}
	for word := range strings.FieldsSeq(script) {
		var name, letters string
		var length int
		if _, err := fmt.Sscan(strings.ReplaceAll(word, ":", " "), &name, &length, &letters); err != nil {
			t.Fatal(err)
		}
		minutes[name], results[name] = length, letters
		jobs = append(jobs, job{test: catalog.Test{Name: name}, isAlone: name == strings.ToUpper(name)})
	}

	var mu sync.Mutex
	var begun []string
	busy := 0.0
	start := time.Now()
	s.out, s.places = t.Output(), 2
	s.record = func(job, result) error { return nil }
	s.load = func() float64 {
		mu.Lock()
		defer mu.Unlock()
		return busy
	}
	work := func(name string, share float64) {
		mu.Lock()
		defer mu.Unlock()
		if name[0] == 'x' {
			busy += share
		}
	}
	s.execute = func(ctx context.Context, j job) result {
		mu.Lock()
		name := j.test.Name
		letter := results[name][0]
		results[name] = results[name][1:]
		begun = append(begun, fmt.Sprintf("%s@%.0f", name, time.Since(start).Minutes()))
		mu.Unlock()

		work(name, 1)
		defer work(name, -1)
		select {
		case <-time.After(time.Duration(minutes[name]) * time.Minute):
			return result{err: map[byte]error{'f': errors.New("exit status 1"), 's': errSkipped}[letter]}
		case <-ctx.Done():
			return result{err: ctx.Err()}
		}
	}

	o, err := s.run(ctx, jobs)
	if err != nil {
		t.Fatal(err)
	}
	var printed strings.Builder
	o.print(&printed)
	slices.Sort(begun)
	return strings.Join(begun, " "), printed.String()
}

func TestScheduler(t *testing.T) {
	for name, tt := range map[string]struct {
		script, attempts, last string
		budget, interrupt      time.Duration
		stopsAtFailure         bool
	}{
		"a free place is filled at once": {
			script: "a:1:p b:5:p c:1:p d:1:s", attempts: "a@0 b@0 c@1 d@2", last: "3 passed, 0 failed, 1 skipped\n",
		},
		"busy jobs do not overlap": {
			script: "x:2:p xx:3:p a:1:p", attempts: "a@5 x@0 xx@2", last: "3 passed, 0 failed, 0 skipped\n",
		},
		"a test with the mark runs alone": {
			script: "a:2:p B:1:p c:1:p", attempts: "B@2 a@0 c@3", last: "3 passed, 0 failed, 0 skipped\n",
		},
		"nothing begins after the budget": {
			script: "a:4:p b:6:p c:2:p d:1:p", budget: 5 * time.Minute,
			attempts: "a@0 b@0 c@4", last: "3 passed, 0 failed, 0 skipped\n",
		},
		"the overtime ends a test": {
			script: "a:60:p", budget: 5 * time.Minute,
			attempts: "a@0", last: "not finished: a\n0 passed, 0 failed, 0 skipped\n",
		},
		"a pass at the second attempt is a fault to mend": {
			script: "a:1:fp b:3:p c:1:p", stopsAtFailure: true, attempts: "a@0 a@3 b@0 c@4",
			last: "FAULT TO MEND: a failed, and then passed alone. Its output is above.\n3 passed, 0 failed, 0 skipped\n",
		},
		"a second failure ends the gate": {
			script: "a:1:ff b:3:p c:1:p", stopsAtFailure: true,
			attempts: "a@0 a@3 b@0", last: "FAIL a\n1 passed, 1 failed, 0 skipped\n",
		},
		"a second failure does not end a soak": {
			script: "a:1:ff b:3:p c:1:p", attempts: "a@0 a@3 b@0 c@1", last: "FAIL a\n2 passed, 1 failed, 0 skipped\n",
		},
		"a skip does not make up for a failure": {
			script: "a:1:fs", attempts: "a@0 a@1", last: "FAIL a\n0 passed, 1 failed, 0 skipped\n",
		},
		"a failure gets its verdict after the budget and the overtime": {
			script: "a:7:ff b:6:p c:1:p", budget: 5 * time.Minute,
			attempts: "a@0 a@7 b@0", last: "FAIL a\n1 passed, 1 failed, 0 skipped\n",
		},
		"an interrupt is no failure of a test": {
			script: "a:1:p b:9:p c:9:p d:1:p", interrupt: 2 * time.Minute,
			attempts: "a@0 b@0 c@1", last: "1 passed, 0 failed, 0 skipped\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, interrupt := context.WithCancel(t.Context())
				defer interrupt()
				if tt.interrupt > 0 {
					time.AfterFunc(tt.interrupt, interrupt)
				}

				s := &scheduler{budget: tt.budget, overtime: 3 * time.Minute, stopsAtFailure: tt.stopsAtFailure}
				attempts, last := play(ctx, t, s, tt.script)
				if attempts != tt.attempts || !strings.HasSuffix(last, tt.last) {
					t.Errorf("attempts %q, want %q; the last lines are\n%swant\n%s", attempts, tt.attempts, last, tt.last)
				}
			})
		})
	}
}

func TestShortJobsDoNotWaitForGlances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var script strings.Builder
		script.WriteString("long:9:p")
		for i := range 30 {
			fmt.Fprintf(&script, " short%d:0:p", i)
		}

		attempts, _ := play(t.Context(), t, &scheduler{}, script.String())
		if got := strings.Count(attempts, "@0"); got != 31 {
			t.Errorf("%d of 31 jobs have begun in the first half minute: %s", got, attempts)
		}
	})
}
