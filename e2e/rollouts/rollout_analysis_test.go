package rollouts

import (
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/e2e/soak"
)

// analysed is a shop whose new revisions are compared with the old one.
type analysed struct{ *harness.Cluster }

// apply applies a version of the shop, and returns its rollout when it has ended.
func (a analysed) apply(variables ...string) core.Rollout {
	a.Helper()
	args := []string{"apply", "-yes", "-detach", "testdata/analysed.hcl"}
	for _, v := range append([]string{"artifact=" + harness.Built.Shop, "births=" + a.Births.URL, "listen=" + a.Listen},
		variables...) {
		args = append(args, "-var", v)
	}
	a.Must(args...)
	return a.ends()
}

// newest returns the id of the newest rollout.
func (a analysed) newest() string {
	a.Helper()
	r := a.Rollout()
	return r.ID()
}

// ends waits until the newest rollout has ended.
func (a analysed) ends() core.Rollout {
	a.Helper()
	a.Instar("rollout", "watch", a.newest())
	return a.Rollout()
}

// bad versions of the shop, each with the measure that finds it.
var bad = []struct{ fault, pause, measure string }{
	{"errors=0.02", "10m", "errors"},
	{"later=80ms", "20s", "p50"},
	{"burn=10ms", "90s", "cpu"},
}

var analysisRounds = flag.Int("analysis-rounds", 2, "versions of each kind in TestAnalysis")

// TestAnalysis gives customers good and bad versions of the shop. Every bad one is rolled back, no good one is, and no
// more than the canary's share of the requests reaches a bad one.
func TestAnalysis(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	if testing.Short() {
		compareVersions(t, 1)
		return
	}
	for shop := range 2 {
		t.Run(fmt.Sprint("shop ", shop), func(t *testing.T) {
			t.Parallel()
			compareVersions(t, (*analysisRounds+1)/2)
		})
	}
}

// compareVersions applies each bad version and a good one, in several rounds.
func compareVersions(t *testing.T, rounds int) {
	t.Helper()
	a := analysed{harness.NewCluster(t)}
	a.apply("version=0", "pause=1s")
	for round := range rounds {
		a.compareRound(round)
	}
	if out := a.Must("rollout", "show", a.newest()); !strings.Contains(out, "pass: ") {
		t.Errorf("rollout show does not have the result of the analysis:\n%s", out)
	}
}

// compareRound has customers of its own, because a load ends after load.MaxDuration.
func (a analysed) compareRound(round int) {
	a.Helper()
	customers := a.Customers(0.3)
	var failed []int
	for _, b := range bad {
		if testing.Short() && b.measure == "cpu" {
			continue // it takes a minute
		}
		if testing.Short() && b.measure == "errors" {
			b.fault, b.pause = "errors=0.2", "20s" // fewer requests show that
		}
		r := a.apply(fmt.Sprintf("version=%d-%s", round, b.measure), "pause="+b.pause, b.fault)
		if r.Phase != core.RolloutFailed || len(r.Verdicts) != 1 || r.Verdicts[0].Outcome != core.OutcomeFail ||
			!strings.Contains(r.Failure.Message, "step 1 of 1 failed: ") {
			a.Fatalf("a version with %s is %s: %+v, %+v", b.fault, r.Phase, r.Failure, r.Verdicts)
		}
		a.Log(r.Failure.Message)
		failed = append(failed, r.To)
	}
	r := a.apply(fmt.Sprintf("version=%d-good", round), "pause=20s")
	if r.Phase != core.RolloutSucceeded || len(r.Verdicts) != 1 || r.Verdicts[0].Outcome != core.OutcomePass {
		a.Fatalf("a good version is %s: %+v, %+v", r.Phase, r.Failure, r.Verdicts)
	}
	a.Log(r.Verdicts[0].Text)
	result := customers.Stop()
	for _, revision := range failed {
		// The weight is 30 %. Chance may add four standard deviations.
		reached, all := shareOf(result.Records, revision)
		if reached == 0 || float64(reached) > 0.3*float64(all)+4*math.Sqrt(float64(all)*0.3*0.7) {
			a.Errorf("%d of %d requests have reached the bad revision %d, at most 30 %% may", reached, all, revision)
		}
	}
}

// shareOf counts the requests that a revision has answered, and all that began between the first and the last of these.
func shareOf(records []load.Record, revision int) (reached, all int) {
	first, last := time.Duration(math.MaxInt64), time.Duration(0)
	for i := range records {
		if r := &records[i]; r.Kind != load.WebSocket && int(r.Revision) == revision {
			reached, first, last = reached+1, min(first, r.Begin), max(last, r.Begin)
		}
	}
	for i := range records {
		if r := &records[i]; r.Kind != load.WebSocket && r.Begin >= first && r.Begin <= last {
			all++
		}
	}
	return reached, all
}

// TestAnalysisWithoutData has no customers, and kills the daemon in the middle of a step. Nothing is promoted before
// there is enough data.
func TestAnalysisWithoutData(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	a := analysed{harness.NewCluster(t)}
	a.apply("version=1", "pause=1s")
	args := []string{"apply", "-yes", "-detach", "testdata/analysed.hcl"}
	for _, v := range []string{
		"artifact=" + harness.Built.Shop, "births=" + a.Births.URL, "listen=" + a.Listen, "version=2", "pause=1s",
	} {
		args = append(args, "-var", v)
	}
	a.Crash("canary", harness.Enters(core.RolloutCanary), args...)
	a.Await("the analysis lacks data", func() bool {
		v, err := a.Node.API.Rollout(a.Context(), a.newest())
		return err == nil && strings.Contains(v.Progress.Waiting, "cannot end yet")
	})
	if r := a.Rollout(); r.Phase != core.RolloutCanary {
		t.Fatalf("without data the rollout is %s: %+v", r.Phase, r.Failure)
	}
	began := time.Now()
	customers := a.Customers(0.3)
	r := a.ends()
	customers.Stop()
	if r.Phase != core.RolloutSucceeded || len(r.Verdicts) != 1 || r.Verdicts[0].At.Before(began) {
		data, _ := json.Marshal(r) //nolint:errchkjson // for a message
		t.Errorf("with data the rollout does not succeed: %s", data)
	}
}
