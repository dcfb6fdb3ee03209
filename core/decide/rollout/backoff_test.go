package rollout_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

func TestFailedInstanceIsReplaced(t *testing.T) {
	for _, phase := range []core.InstancePhase{core.InstanceFailed, core.InstanceLost, core.InstanceGone} {
		w := deployed(t, specOf("web"))
		w.ends("web-0002", phase)
		w.plan(99)
		wantPools(t, w, "1:100[01 03]")
		if inst := w.instances["web-0002"]; phase != core.InstanceGone && inst.Desired != core.DesiredDestroy {
			t.Errorf("%s: desired state %s", phase, inst.Desired)
		}
		if b := w.service.Backoff; b == nil || b.Revision != 1 || b.Failures != 1 || b.Until.Sub(w.now) != time.Second {
			t.Errorf("%s: back-off %+v", phase, b)
		}
		if !strings.HasPrefix(w.last.Waiting, "1 instance is replaced at ") {
			t.Errorf("%s: waiting %q", phase, w.last.Waiting)
		}
		wantEnd(t, w, 1, 3)
		wantPools(t, w, "1:100[01 03 04]")
	}
}

func TestBackoffIsForgotten(t *testing.T) {
	w := deployed(t, specOf("web"))
	for i, want := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second, time.Second} {
		if i == 3 {
			w.now = w.now.Add(11 * time.Minute)
		}
		w.ends(w.live(1)[0], core.InstanceFailed)
		w.plan(99)
		if got := w.service.Backoff.Until.Sub(w.now); got != want {
			t.Errorf("failure %d is replaced after %s, want %s", i, got, want)
		}
		w.runAgents()
		w.now = w.service.Backoff.Until
		w.plan(99)
		w.runAgents()
	}
	w.service.Backoff = &core.Backoff{Revision: 1, Failures: 30, Until: w.now.Add(time.Hour)} // the clock was set back
	w.ends(w.live(1)[0], core.InstanceFailed)
	w.plan(99)
	if got := w.service.Backoff.Until.Sub(w.now); got != 5*time.Minute {
		t.Errorf("the longest delay is %s", got)
	}
	w.now = w.service.Backoff.Until.Add(-2 * time.Hour)
	w.plan(99)
	if len(w.live(1)) != 3 {
		t.Error("after the clock was set back, a replacement waits for hours")
	}
}

func TestSimultaneousFailuresCountOnce(t *testing.T) {
	w := deployed(t, specOf("web"))
	for _, id := range w.live(1) {
		w.ends(id, core.InstanceLost)
	}
	w.plan(99)
	if b := w.service.Backoff; b.Failures != 1 {
		t.Errorf("%+v", b)
	}
	wantEnd(t, w, 1, 3)
}

func TestFailingGreenIsReplacedWithBackoff(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2], w.bad[2] = specOf("web"), true
	must(t, w.apply(2, 3))
	w.plan(99)
	var delays []time.Duration
	for range 6 {
		for _, id := range w.live(2) {
			w.ends(id, core.InstanceFailed)
		}
		w.plan(99)
		if len(w.live(2)) != 0 {
			t.Fatal("replaced without waiting")
		}
		delays = append(delays, w.last.Wake.Sub(w.now))
		w.runAgents()
		w.plan(99)
		w.now = w.rollout().Backoff.Until
		w.plan(99)
		if len(w.live(2)) != 3 {
			t.Fatalf("%d made after the back-off", len(w.live(2)))
		}
	}
	for i, d := range delays {
		if d != time.Second<<i {
			t.Fatalf("delays %v", delays)
		}
	}
	if w.service.Backoff != nil {
		t.Error("failures of the new revision delay instances of the old one")
	}
}

// crashes ends every instance of revision 2 as soon as it runs, with the message that how returns, until the rollout
// has ended or switched. It returns how long that took.
func crashes(t *testing.T, w *world, how func(n int) string) time.Duration {
	t.Helper()
	begun, n := w.now, 0
	for w.rollout().Phase < core.RolloutSwitching {
		for _, id := range w.live(2) {
			if w.statuses[id].Phase != core.InstanceRunning {
				continue
			}
			if message := how(n); message != "" {
				n++
				w.report(id, func(s *core.InstanceStatus) {
					s.Phase, s.Failure = core.InstanceFailed, &core.Failure{Message: message, Logs: []string{"no such table"}}
				})
			}
		}
		if d := w.plan(99); !w.runAgents() && d.Empty() {
			w.now = d.Wake
		}
	}
	return w.now.Sub(begun)
}

func TestRepeatedCrashesEndTheRolloutEarly(t *testing.T) {
	always := func(int) string { return "exited with status 1 after 27ms" }
	for name, c := range map[string]struct {
		deadline time.Duration
		how      func(int) string
		others   bool
		want     core.RolloutPhase
		took     time.Duration
	}{
		"always the same":      {10 * time.Minute, always, false, core.RolloutFailed, 127 * time.Second},
		"a longer deadline":    {time.Hour, always, false, core.RolloutFailed, 811 * time.Second},
		"a short one":          {30 * time.Second, always, false, core.RolloutFailed, 15 * time.Second},
		"its database is made": {10 * time.Minute, always, true, core.RolloutFailed, 10 * time.Minute},
		"other times": {10 * time.Minute, func(n int) string {
			return "exited with status 1 after " + time.Duration(n*1e9).String()
		}, false, core.RolloutFailed, 127 * time.Second},
		"in other ways": {10 * time.Minute, func(n int) string {
			return "exited with status " + string(rune('1'+n%2)) + " after 1s"
		}, false, core.RolloutFailed, 10 * time.Minute},
		"its database comes up": {10 * time.Minute, func(n int) string {
			if n < 6 {
				return always(n)
			}
			return ""
		}, false, core.RolloutSwitching, 63 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			w := deployed(t, specOf("web"))
			must(t, w.scale(1))
			w.settle(time.Hour)
			w.specs[2], w.others = specOf("web"), c.others
			w.specs[2].Rollout.ProgressDeadline = core.Duration(c.deadline)
			w.specs[2].Rollout.Bake = 0
			must(t, w.apply(2, 1))
			took := crashes(t, w, c.how)
			r := w.rollout()
			if r.Phase != c.want || took < c.took || took > c.took+time.Second {
				t.Errorf("%s after %s, want %s after %s: %+v", r.Phase, took, c.want, c.took, r.Failure)
			}
			if r.Phase == core.RolloutFailed &&
				(!strings.Contains(r.Failure.Message, "exited with status") || len(r.Failure.Logs) != 1) {
				t.Errorf("the reason is %+v", r.Failure)
			}
		})
	}
}

func TestFailedNodesAreAvoided(t *testing.T) {
	w := deployed(t, specOf("web"))
	// failOn lets an instance fail on a node, and returns the nodes that its replacement avoids.
	failOn := func(id, node string) []string {
		inst := w.instances[id]
		inst.Node = node
		w.instances[id] = inst
		w.ends(id, core.InstanceFailed)
		w.plan(99)
		w.now = w.service.Backoff.Until
		return w.plan(99).Create[0].Avoid
	}
	newest := func() string { return slices.Max(w.live(1)) }
	for _, step := range []struct{ what, node, want string }{
		{"one crash of an instance that worked", "n1", ""},
		{"its replacement does not start", "n3", "n3"},
		{"nor the next", "n2", "n3 n2"},
		{"no better node was left", "n3", "n3"},
	} {
		if got := strings.Join(failOn(newest(), step.node), " "); got != step.want {
			t.Errorf("%s: avoided are %q, want %q", step.what, got, step.want)
		}
	}
	wantEnd(t, w, 1, 3)
	w.now = w.now.Add(11 * time.Minute)
	if got := failOn(newest(), "n1"); got != nil {
		t.Errorf("after a quiet time, %v are still avoided", got)
	}
}

// If no instance is healthy, only one tries another node. The others do not all end up there.
func TestOutageKeepsTheSpread(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.service.Backoff = &core.Backoff{Revision: 1, Failures: 1, Until: w.now}
	for _, id := range w.live(1) {
		w.ends(id, core.InstanceFailed)
	}
	w.plan(99)
	w.now = w.service.Backoff.Until
	want := []rollout.Create{{Revision: 1, Count: 1, Avoid: []string{"n2", "n1"}}, {Revision: 1, Count: 2}}
	if got := w.plan(99).Create; !reflect.DeepEqual(got, want) {
		t.Errorf("created are %+v, want %+v", got, want)
	}
}
