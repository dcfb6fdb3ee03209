package sdktest_test

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

// pastTheFault lets a check last for seconds after the timer of a wrong driver has run out. If both fell into one pause
// of a busy machine, the check could end first, and pass.
const pastTheFault = 6 * time.Second

// endurances has Harness.Endurance for the checks and faults that need one.
var endurances = map[string]time.Duration{
	"destroy/no-grace": 10 * time.Second, "terminal/grace": 10 * time.Second, "terminal/unattended": 10 * time.Second,
	"hold/default-timeout": 10 * time.Second,

	"has a longest grace period": pastTheFault, "kills at a repeated Destroy": pastTheFault,
	"kills when Destroy is cancelled": pastTheFault,

	"has a longest drain": pastTheFault, "keeps the deadline of an endpoint that is back": pastTheFault,
}

// enduranceOf returns 0 for the subtests of a whole suite, whose names are longer.
func enduranceOf(t sdktest.T, fault string) time.Duration {
	return max(endurances[t.Name()], endurances[fault])
}

func findCheck(t *testing.T, suite []sdktest.Check, name string) sdktest.Check {
	t.Helper()
	at := slices.IndexFunc(suite, func(c sdktest.Check) bool { return c.Name == name })
	if at < 0 {
		t.Fatalf("there is no check %q", name)
	}
	return suite[at]
}

// A driver need not notice that a program has ended before its grace period.
func TestDestroyMayWaitForTheWholeGracePeriod(t *testing.T) {
	t.Parallel()
	suite := sdktest.ComputeChecks(soundComputeFixture("always waits for the whole grace period", true, withoutLogs))
	r := sdktest.Record(t.Context(), findCheck(t, suite, "destroy/signal"), time.Minute)
	if r.Status != sdktest.Passed {
		t.Errorf("%s: %s", r.Status, r.Detail)
	}
}

// The checks wait side by side, the longest for more than a minute.
func TestTimeLimitsOfTheContract(t *testing.T) {
	if testing.Short() {
		t.Skip("make soak runs it")
	}
	t.Parallel()
	var group sync.WaitGroup
	for w, want := range map[wrong]sdktest.Status{
		{"", "destroy/no-grace"}: sdktest.Passed, {"", "hold/default-timeout"}: sdktest.Passed,
		{"", "terminal/grace"}: sdktest.Passed, {"", "terminal/unattended"}: sdktest.Passed,

		{"a hold never ends", "hold/default-timeout"}:                    sdktest.Failed,
		{"keeps a program running without its client", "terminal/grace"}: sdktest.Failed,
		{"waits for Attach for ever", "terminal/unattended"}:             sdktest.Failed,
	} {
		check := findCheck(t, slices.Concat(
			sdktest.ComputeChecks(soundComputeFixture(w.fault, true, direct[sdk.Compute])),
			sdktest.TrafficChecks(soundTrafficFixture(w.fault, true, direct[sdk.Traffic])),
		), w.check)
		group.Go(func() {
			if r := sdktest.Record(t.Context(), check, 5*time.Minute); r.Status != want {
				t.Errorf("%s with the fault %q: %s, %q; want %s", w.check, w.fault, r.Status, r.Detail, want)
			}
		})
	}
	group.Wait()
}
