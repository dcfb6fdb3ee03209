package rollout_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func TestCopyOfAnOriginalDoesNotCountForDeadlines(t *testing.T) {
	w := singleWorld(t)
	w.bad[2] = true
	must(t, w.apply(2, 1))
	for i := 0; i < 100 && (len(w.live(2)) == 0 || w.instances[w.live(2)[0]].Waits); i++ {
		w.runAgents()
		w.plan(99)
	}

	id := w.live(2)[0]
	progress := &core.AdoptionProgress{Source: "/srv/pg", Done: 1 << 20, Total: 3 << 20}
	w.report(id, func(s *core.InstanceStatus) { s.Phase, s.Adoption = core.InstanceCreating, progress })
	w.now = w.now.Add(5 * time.Hour)
	if d := w.plan(99); !strings.Contains(d.Waiting, "copies /srv/pg: 1 of 3 MiB") {
		t.Errorf("it waits for %q", d.Waiting)
	}

	progress.Ended = w.now
	for _, later := range []time.Duration{time.Second, time.Hour} {
		w.now = w.now.Add(later)
		w.plan(99)
		goesOn := w.rollout().Phase == core.RolloutVerifying && w.instances[id].Desired == core.DesiredRun
		if goesOn != (later == time.Second) {
			t.Errorf("%s after the copy, the rollout is %s", later, w.rollout().Phase)
		}
	}
}
