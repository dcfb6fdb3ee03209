package rollout_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

// One instance has the whole start_deadline, whatever hold and progress_deadline are. Requests do not wait longer.
func TestStartDeadline(t *testing.T) {
	w := singleWorld(t)
	w.specs[1].Volumes = []core.VolumeSpec{{Name: "data"}}
	w.specs[2].Volumes, w.specs[2].Rollout.StartDeadline = w.specs[1].Volumes, core.Duration(time.Hour)
	w.bad[2] = true
	must(t, w.apply(2, 1))

	began, started := w.now, map[string]bool{}
	for i := 0; i < 200 && !w.rollout().Phase.Over(); i++ {
		w.stepSingle(t)
		for _, id := range w.live(2) {
			started[id] = true
		}
		if hold := w.routes["web"].Hold; hold != nil && hold.Timeout.Std() > 3*time.Minute {
			t.Fatalf("requests wait for %s", hold.Timeout)
		}
	}

	if took := w.now.Sub(began); took.Round(time.Minute) != time.Hour || len(started) != 1 {
		t.Fatalf("the instances %v had %s", started, took)
	}
	for _, want := range []string{"(start_deadline", "web/data as revision 2 has left it", "there is no snapshot"} {
		if got := w.rollout().Failure.Message; !strings.Contains(got, want) {
			t.Errorf("the failure lacks %q: %s", want, got)
		}
	}
}

// The only instance serves while a traffic node is unreachable, and is replaced without delay when that node is down.
func TestNoRequestWaitsForADeadNode(t *testing.T) {
	for name, begin := range map[string]func(*world, *core.Instance){
		"rollout": func(w *world, _ *core.Instance) { must(t, w.apply(2, 1)) },
		"restore": func(_ *world, inst *core.Instance) { inst.Reason = "restore" },
		"move":    func(_ *world, inst *core.Instance) { inst.Reason, inst.Interrupted = "move", true },
	} {
		w := singleWorld(t)
		old := w.instances[w.live(1)[0]]
		dead := map[string]string{"n1": "n2", "n2": "n1"}[old.Node]
		w.node(dead, rollout.NodeUnreachable)
		begin(w, &old)
		w.instances[old.ID] = old

		for _, state := range []rollout.NodeState{rollout.NodeUnreachable, rollout.NodeDown} {
			w.node(dead, state)
			for range 30 {
				w.plan(99)
				w.runAgents()
			}
			if w.routes["web"].Hold != nil || w.isRunning(old.ID) != (state == rollout.NodeUnreachable) {
				t.Errorf("%s with a node in state %d: pools %s; %s", name, state, w.pools("web"), w.last.Waiting)
			}
		}
	}
}
