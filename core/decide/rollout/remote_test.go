package rollout_test

import (
	"slices"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func TestStoppingInstanceLeavesItsRoutes(t *testing.T) {
	for _, c := range []struct {
		ending, want int
		isStopping   bool
	}{{1, 3, false}, {1, 2, true}, {2, 1, true}, {3, 3, true}} {
		w := deployed(t, specOf("web"))
		for _, id := range w.live(1)[:c.ending] {
			w.report(id, func(s *core.InstanceStatus) {
				s.Drift = &core.Drift{Message: "it ends", Urgent: true, Stopping: c.isStopping}
			})
		}

		w.plan(99)
		if got := w.endpoints(); got != c.want {
			t.Errorf("%+v: the route has %d endpoints", c, got)
		}
		wantEnd(t, w, 1, 3)
	}
}

func TestUnreachedSingleStays(t *testing.T) {
	for _, isUnreached := range []bool{true, false} {
		w := singleWorld(t)
		id := w.live(1)[0]
		for range 10 {
			if slices.Contains(w.live(1), id) {
				w.healthy(id, false)
				w.report(id, func(s *core.InstanceStatus) { s.Unreached = isUnreached })
			}
			w.plan(99)
			w.runAgents()
			w.now = w.now.Add(time.Hour)
		}

		if stays := slices.Contains(w.live(1), id); stays != isUnreached {
			t.Errorf("unreached: %t, stays: %t", isUnreached, stays)
		}
	}
}

func TestScalingInKeepsZones(t *testing.T) {
	w := deployed(t, specOf("web"))
	must(t, w.scale(6))
	wantEnd(t, w, 1, 6)
	zones := map[string]string{}
	for n, id := range w.live(1) {
		zones[id] = "aaaabc"[n : n+1]
		w.report(id, func(s *core.InstanceStatus) { s.Zone = zones[id] })
	}

	must(t, w.scale(3))
	wantEnd(t, w, 1, 3)
	left := map[string]bool{}
	for _, id := range w.live(1) {
		left[zones[id]] = true
	}
	if len(left) != 3 {
		t.Errorf("the instances are in the zones %v", left)
	}
}
