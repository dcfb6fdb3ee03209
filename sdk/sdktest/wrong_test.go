package sdktest_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk/internal/contract"
	"github.com/instarhq/instar/sdk/sdktest"
)

// wrong is a driver with exactly one fault, and the name of the check that must find it. The same driver without the
// fault passes the check: see TestSoundCompute, TestSoundTraffic and TestSoundMetrics.
type wrong struct{ fault, check string }

// mustAllFail runs the check that must fail for each wrong driver. Many drivers run concurrently, because they mostly
// wait. A panic of the check does not count as a found fault.
func mustAllFail(t *testing.T, list []wrong, checks func(fault string) []sdktest.Check) {
	t.Helper()
	if testing.Short() {
		list = oneOfEach(list)
	}
	results := make([]sdktest.Result, len(list))
	turns := make(chan struct{}, 16)
	var group sync.WaitGroup
	for n, w := range list {
		check := findCheck(t, checks(w.fault), w.check)
		group.Go(func() {
			turns <- struct{}{}
			defer func() { <-turns }()
			results[n] = sdktest.Record(t.Context(), check, time.Minute)
		})
	}
	group.Wait()
	for n, w := range list {
		t.Run(w.fault+": "+w.check, func(t *testing.T) {
			r := results[n]
			if r.Status != sdktest.Failed || strings.Contains(r.Detail, "panic: ") {
				t.Errorf("the fault %q: check %q: %s, %q; want it to fail", w.fault, w.check, r.Status, r.Detail)
			}
			if bug, isTypical := typical[w]; isTypical && !strings.Contains(r.Detail, bug.says) {
				t.Errorf("the message does not name the bug (%s): %q lacks %q", bug.report, r.Detail, bug.says)
			}
		})
	}
}

// oneOfEach returns one wrong driver for each check.
func oneOfEach(list []wrong) []wrong {
	var some []wrong
	for _, w := range list {
		if !slices.ContainsFunc(some, func(other wrong) bool { return other.check == w.check }) {
			some = append(some, w)
		}
	}
	return some
}

// A check that no driver fails may not find anything.
func TestEveryCheckHasAWrongDriver(t *testing.T) {
	t.Parallel()
	for kind, suite := range map[string]struct {
		checks []sdktest.Check
		wrong  []wrong
	}{
		"compute": {sdktest.ComputeChecks(nil), wrongCompute},
		"traffic": {sdktest.TrafficChecks(nil), wrongTraffic},
		"metrics": {sdktest.MetricsChecks(nil), wrongMetrics},
	} {
		for _, c := range suite.checks {
			name := kind + " " + c.Name
			challenged := slices.ContainsFunc(suite.wrong, func(w wrong) bool { return w.check == c.Name }) ||
				len(contract.FieldsOf(c.Name)) > 0
			if !challenged {
				t.Errorf("%s: no wrong driver has to fail it (%s): write one", name, c.Promise)
			}
		}
	}
}

func TestRecordSkipsAndCleansUp(t *testing.T) {
	var cleaned bool
	r := sdktest.Record(t.Context(), sdktest.Check{Name: "ends", Run: func(t sdktest.T) {
		t.Cleanup(func() { cleaned = true })
		<-t.Context().Done()
		t.Skipf("out of time")
	}}, 10*time.Millisecond)
	if r.Status != sdktest.Skipped || r.Detail != "out of time" || !cleaned {
		t.Errorf("got %+v, cleaned up %v", r, cleaned)
	}
}

func TestRecordTellsAPanic(t *testing.T) {
	r := sdktest.Record(t.Context(), sdktest.Check{Name: "panics", Run: func(sdktest.T) { panic("no such luck") }},
		time.Minute)
	if r.Status != sdktest.Failed || !strings.Contains(r.Detail, "panic: no such luck") {
		t.Errorf("got %+v", r)
	}
}

// Reports and baselines use the names of checks, so a name must be short and unique.
func TestNamesAreStable(t *testing.T) {
	for kind, checks := range map[string][]sdktest.Check{
		"compute": sdktest.ComputeChecks(nil), "traffic": sdktest.TrafficChecks(nil), "metrics": sdktest.MetricsChecks(nil),
	} {
		seen := map[string]bool{}
		for _, c := range checks {
			area, what, ok := strings.Cut(c.Name, "/")
			if !ok || area == "" || what == "" || strings.ContainsAny(c.Name, " :\t") || seen[c.Name] || c.Promise == "" {
				t.Errorf("%s: check %q (%s): a name is AREA/WHAT and stands for one check with a promise", kind, c.Name, c.Promise)
			}
			seen[c.Name] = true
		}
	}
}
