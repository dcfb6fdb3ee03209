package rollout_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func TestDrain(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.inFlight["n1"]["web-0003"], w.inFlight["n2"]["web-0002"] = 1, 1
	must(t, w.scale(1))
	w.plan(99)
	drained := w.now
	for range 20 {
		w.runAgents()
		w.plan(99)
	}
	for _, id := range []string{"web-0002", "web-0003"} {
		if w.instances[id].Desired != core.DesiredDrain {
			t.Fatalf("%s has the desired state %s with requests in flight", id, w.instances[id].Desired)
		}
	}
	w.inFlight["n1"]["web-0003"] = 0
	w.runAgents()
	w.plan(99)
	if w.instances["web-0003"].Desired != core.DesiredDestroy || w.instances["web-0002"].Desired != core.DesiredDrain {
		t.Errorf("%s is quiet, and its desired state is %s", "web-0003", w.instances["web-0003"].Desired)
	}
	if !w.last.Wake.Equal(drained.Add(30 * time.Second)) {
		t.Errorf("wakes at %s, drained at %s", w.last.Wake, drained)
	}
	w.now = w.last.Wake
	w.plan(99)
	if w.instances["web-0002"].Desired != core.DesiredDestroy {
		t.Error("the drain deadline is over")
	}
	wantEnd(t, w, 1, 1)
}

func TestTargetThatDoesNotApplyKeepsInstances(t *testing.T) {
	w := deployed(t, specOf("web"))
	must(t, w.scale(2))
	w.plan(99)
	gone := "web-0003"
	w.applyRoute(&w.targets[0], "web")
	w.reportRoute(&w.targets[0], "web")
	w.now = w.now.Add(time.Hour)
	w.plan(99)
	if w.instances[gone].Desired != core.DesiredDrain {
		t.Fatal("n2 still sends to it")
	}
	if want := "route web without it is not in effect at n2/local"; !strings.Contains(w.last.Waiting, want) {
		t.Errorf("waiting %q", w.last.Waiting)
	}
	w.targets[1].Healthy = false // n2 cannot be reached, and the deadline is over
	w.plan(99)
	if w.instances[gone].Desired != core.DesiredDestroy {
		t.Errorf("desired state %s", w.instances[gone].Desired)
	}
}

func TestUncontrolledTargetKeepsInstances(t *testing.T) {
	for name, release := range map[string]func(w *world){
		"it is given up": func(w *world) { w.targets[1].GiveUp, w.targets[1].GivenUp = "", true },
		"it is repaired": func(w *world) {
			w.targets[1].GiveUp, w.targets[1].Healthy = "", true
			w.runAgents()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := deployed(t, specOf("web"))
			w.targets[1].Healthy, w.targets[1].GiveUp = false, "the command"
			must(t, w.scale(2))
			w.plan(99)
			w.applyRoute(&w.targets[0], "web")
			w.reportRoute(&w.targets[0], "web")

			w.now = w.now.Add(time.Hour)
			w.plan(99)
			if w.instances["web-0003"].Desired != core.DesiredDrain || !strings.Contains(w.last.Waiting, "the command") {
				t.Fatalf("n2 may send to it: %s, waiting %q", w.instances["web-0003"].Desired, w.last.Waiting)
			}

			release(w)
			w.plan(99)
			if got := w.instances["web-0003"].Desired; got != core.DesiredDestroy {
				t.Errorf("desired state %s", got)
			}
		})
	}
}
