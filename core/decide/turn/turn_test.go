package turn_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/turn"
)

var now = time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)

// ensemble returns the members a, b and c. Each is ready and has just confirmed that, unless its words say otherwise.
func ensemble(a, b, c string) *turn.Ensemble {
	return &turn.Ensemble{Asked: now, Self: member("a", a), Others: []turn.Member{member("b", b), member("c", c)}}
}

func member(name, words string) turn.Member {
	m := turn.Member{Service: name, Node: "n" + name, Ready: true, Probed: true, Called: now, Answered: now}
	earlier := now.Add(-5 * time.Minute)
	rollout := func(phase core.RolloutPhase) func() {
		return func() {
			m.Rollout = &core.Rollout{Service: name, Number: 2, Phase: phase, Started: now.Add(-time.Hour)}
		}
	}
	for word := range strings.FieldsSeq(words) {
		map[string]func(){
			"primary":       func() { m.Primary = true },
			"unready":       func() { m.Ready = false },
			"lapsed":        func() { m.Ready, m.ReadyUntil = false, now.Add(-time.Second) },
			"broken":        func() { m.Ready, m.ReadyUntil = false, earlier },
			"lost":          func() { m.Ready, m.Away, m.Lost = false, true, true },
			"stopped":       func() { m.Stopped = true },
			"replaces":      func() { m.Replaces = true },
			"frozen":        func() { m.Frozen = true },
			"saves":         func() { m.Snapshot = now },
			"saves-late":    func() { m.Snapshot = earlier },
			"drained":       func() { m.Drained = now },
			"drained-first": func() { m.Drained = earlier },
			"silent":        func() { m.Answered = earlier },
			"stale":         func() { m.Called, m.Answered = earlier, earlier },
			"called-before": func() { m.Called, m.Answered = now.Add(-time.Second), now.Add(-time.Second) },
			"unprobed":      func() { m.Probed = false },
			"waits":         rollout(core.RolloutProvisioning),
			"verifies":      rollout(core.RolloutVerifying),
			"bakes":         rollout(core.RolloutBaking),
		}[word]()
	}
	return m
}

// check runs rows of the three members and a part of the expected answer; empty: none.
func check(t *testing.T, ask func(*turn.Ensemble) string, rows [][4]string) {
	t.Helper()
	for _, row := range rows {
		got, want := ask(ensemble(row[0], row[1], row[2])), row[3]
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", row[:3], got, want)
		}
	}
}

func TestSpared(t *testing.T) {
	check(t, func(e *turn.Ensemble) string { return e.Spared(now).Waits }, [][4]string{
		{"", "", "", ""},
		{"", "unready", "", "b is not ready"},
		{"", "bakes", "", "rollout b/2"},
		{"", "frozen", "", "snapshot of b"},
		{"", "silent", "", "node nb has not confirmed"},
		{"", "stale", "", "must confirm"},
		{"", "called-before", "", "must confirm"},
		{"", "silent unprobed", "", ""},

		{"primary", "", "", ""},
		{"primary", "waits", "", "b goes first"},
		{"primary lapsed", "", "replaces", "c goes first"},
		{"primary replaces", "primary replaces", "", ""},
		{"primary bakes", "waits", "", ""}, // it rolls back

		{"unready", "unready", "unready", ""},
		{"lapsed", "lapsed", "lost", "b is not ready"}, // an election
		{"unready", "unready verifies", "", "rollout b/2"},
		{"broken", "unready verifies", "broken", "rollout b/2"}, // the release has broken it
		{"unready", "unready verifies", "unready", ""},          // the repair needs a quorum
		{"lapsed verifies", "unready", "", ""},

		{"lost", "", "", "a is not ready"},
		{"", "lost", "", "b is not ready"},
		{"", "lost stopped", "", ""},
		{"", "unready stopped", "", "b is not ready"},
		{"stopped", "unready stopped", "stopped", ""},
		{"stopped", "unready", "", "b is not ready"},

		{"drained", "drained-first", "", "node nb was drained first"},
		{"primary drained-first", "drained replaces", "", ""},
	})
}

func TestFreezeWaits(t *testing.T) {
	check(t, func(e *turn.Ensemble) string { return e.FreezeWaits(now) }, [][4]string{
		{"saves", "primary saves", "", ""},
		{"saves-late", "frozen", "", "snapshot of b"},
		{"primary saves-late", "saves", "", "b goes first"},
		{"saves", "lost", "", "b is not ready"},
		{"saves-late", "lost", "", ""},
		{"saves-late", "unready verifies", "", "b is not ready"},
	})
}

func TestUnsettled(t *testing.T) {
	check(t, func(e *turn.Ensemble) string { return e.Unsettled(now.Add(-time.Minute)) }, [][4]string{
		{"", "broken", "lapsed lost", ""},
		{"lapsed", "", "", "a is not ready"},
		{"", "lapsed", "", "b is not ready"},
	})
}
