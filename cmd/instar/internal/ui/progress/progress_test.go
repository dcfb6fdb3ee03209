package progress

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
)

var start = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

const starting = "shop/2: starting and checking 3 instances of revision 2\n"

func rollout(phase core.RolloutPhase) core.RolloutView {
	r := core.Rollout{
		Service: "shop", Number: 2, From: 1, To: 2, Phase: phase, Started: start, PhaseAt: start.Add(10 * time.Second),
		FromCount: 3,
	}
	for _, p := range []core.RolloutPhase{
		core.RolloutProvisioning, core.RolloutVerifying, core.RolloutSwitching, core.RolloutBaking,
	} {
		if p <= phase || phase.Over() {
			r.History = append(r.History, core.PhaseEntry{Phase: p, At: start})
		}
	}
	return core.RolloutView{Rollout: r, Progress: core.Progress{
		Wanted: 3, Created: 3, Healthy: 3, Nodes: []string{"n1", "n2"}, Passed: 2, Total: 2, Warm: 3,
		Confirmed: []string{"n1/local"},
	}}
}

func TestLines(t *testing.T) {
	baking := rollout(core.RolloutBaking)
	baking.Rollout.SwitchedAt = start
	baking.Rollout.ConfirmedAt = start.Add(41 * time.Millisecond)
	baking.Progress.BakeUntil = start.Add(70 * time.Second)
	early := rollout(core.RolloutProvisioning)
	early.Progress.Created = 1
	early.Progress.Waiting = "2 of 3 instances"
	early.Progress.Troubles = []core.Trouble{{Instance: "shop-a", Node: "n1", Message: "bad\x1b[2J"}}
	failed := rollout(core.RolloutFailed)
	failed.Rollout.History = failed.Rollout.History[:2]
	failed.Rollout.Failure = &core.Failure{Message: "nothing became healthy"}
	rolling := rollout(core.RolloutSwitching)
	rolling.Rollout.Rolling, rolling.Rollout.SwitchedAt = &core.Rolling{MaxSurge: "1"}, start
	rolling.Progress.Wanted, rolling.Progress.Replaced, rolling.Progress.Left, rolling.Progress.Warm = 20, 7, 13, 0
	rolled := rollout(core.RolloutSucceeded)
	rolled.Rollout.Rolling, rolled.Rollout.SwitchedAt, rolled.Rollout.ConfirmedAt = rolling.Rollout.Rolling, start,
		start.Add(61*time.Second)
	for name, c := range map[string]struct {
		view core.RolloutView
		want string
	}{
		"rolling": {rolling, `rollout shop/2                                                     00:33
 ✔ provisioning   3/20 created          on n1 n2
 ✔ verifying      3/20 healthy          smoke 2/2
 ● switching      to revision 2         7/20 replaced, 13 to go
 ○ baking`},
		"rolled": {rolled, `rollout shop/2                                                     00:33
 ✔ provisioning   3/3 created           on n1 n2
 ✔ verifying      3/3 healthy           smoke 2/2
 ✔ switching      to revision 2         confirmed by n1/local after 1m1s
 ✔ baking`},
		"baking": {baking, `rollout shop/2                                                     00:33
 ✔ provisioning   3/3 created           on n1 n2
 ✔ verifying      3/3 healthy           smoke 2/2
 ✔ switching      to revision 2         confirmed by n1/local in 41 ms
 ● baking         0:23 of 1:00          3/3 healthy, 3 warm
 ○ retiring`},
		"early": {early, `rollout shop/2                                                     00:33
 ● provisioning   1/3 created           on n1 n2
 ○ verifying
 ○ switching
 ○ baking
 ○ retiring
   waiting: 2 of 3 instances
   ! shop-a on n1: bad·[2J`},
		"failed": {failed, `rollout shop/2                                                     00:33
 ✔ provisioning   3/3 created           on n1 n2
 ✘ verifying      3/3 healthy           smoke 2/2
 ○ switching
 ○ baking
 ○ retiring
 ✘ failed         nothing became healthy`},
	} {
		got := strings.Join(Lines(&c.view, start.Add(33*time.Second), table.Style{}), "\n")
		if got != c.want {
			t.Errorf("%s:\n%s\nwant:\n%s", name, got, c.want)
		}
	}
}

// The block is redrawn in place: it moves up by the number of lines drawn before, fits them, and clears old lines.
func TestBlockDrawsInPlace(t *testing.T) {
	var out bytes.Buffer
	width := 30
	s := NewScreen(&out, true, func() int { return width }, table.Style{Color: true})
	if err := s.Show([]core.RolloutView{rollout(core.RolloutVerifying)}, start); err != nil {
		t.Fatal(err)
	}
	first := out.String()
	if n := strings.Count(first, "\n"); n != 9 || !strings.Contains(first, "smoke 2/2") {
		t.Fatalf("%d lines in %q", n, first)
	}
	for _, line := range strings.Split(strings.ReplaceAll(first, "\x1b[2K", ""), "\n") {
		if table.Width(line) > width {
			t.Errorf("%q is wider than %d", line, width)
		}
	}
	out.Reset()
	if err := s.Show([]core.RolloutView{rollout(core.RolloutBaking)}, start); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); !strings.HasPrefix(got, "\x1b[9A") || !strings.HasSuffix(got, "\x1b[J") {
		t.Errorf("second drawing %q", got)
	}
}

// Without a terminal, there is a line for each phase, and none when only the time changes.
func TestLogWritesTransitions(t *testing.T) {
	var out bytes.Buffer
	s := NewScreen(&out, false, nil, table.Style{})
	for i, phase := range []core.RolloutPhase{
		core.RolloutProvisioning, core.RolloutProvisioning, core.RolloutVerifying, core.RolloutSucceeded,
	} {
		if err := s.Show([]core.RolloutView{rollout(phase)}, start.Add(time.Duration(i)*time.Second)); err != nil {
			t.Fatal(err)
		}
	}
	want := starting + "shop/2: succeeded\n"
	if out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}

// A rollout with healthy instances that does not continue says why, once.
func TestLogSaysWhatARolloutWaitsFor(t *testing.T) {
	var out bytes.Buffer
	s := NewScreen(&out, false, nil, table.Style{})
	for i := range 10 {
		v := rollout(core.RolloutVerifying)
		v.Progress.Waiting = "route shop: the address is in use"
		if i < 2 {
			v.Progress.Waiting = "the smoke checks"
		}
		if err := s.Show([]core.RolloutView{v}, start.Add(time.Duration(i)*time.Second)); err != nil {
			t.Fatal(err)
		}
	}
	want := starting + "shop/2: waiting: route shop: the address is in use\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}

func TestLogSaysThatThereIsNoRoom(t *testing.T) {
	var out bytes.Buffer
	s := NewScreen(&out, false, nil, table.Style{})
	v := rollout(core.RolloutProvisioning)
	v.Progress.Created, v.Progress.Healthy = 0, 0
	v.Progress.Waiting = "wanted 3, room for 0: n1/local: memory: 64MiB needed, 48MiB of 96MiB free"
	for i := range 6 {
		if err := s.Show([]core.RolloutView{v}, start.Add(time.Duration(i)*time.Second)); err != nil {
			t.Fatal(err)
		}
	}
	want := starting + "shop/2: waiting: no room: " + v.Progress.Waiting + "\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}

func TestLogSaysThatAnAnalysisLacksData(t *testing.T) {
	var out bytes.Buffer
	s := NewScreen(&out, false, nil, table.Style{})
	v := rollout(core.RolloutBaking)
	v.Progress.Waiting = "the bake cannot end yet: revision 2 has answered fewer than 100 requests"
	for i := range 6 {
		if err := s.Show([]core.RolloutView{v}, start.Add(time.Duration(i)*time.Second)); err != nil {
			t.Fatal(err)
		}
	}
	if bytes.Count(out.Bytes(), []byte(v.Progress.Waiting)) != 1 {
		t.Errorf("got\n%s", &out)
	}
}
