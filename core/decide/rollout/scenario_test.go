package rollout_test

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

// deployed returns a world in which revision 1 serves with three instances: 01 and 03 on n2, 02 on n1.
func deployed(t *testing.T, spec *core.Spec) *world {
	t.Helper()
	w := newWorld()
	w.specs[1] = spec
	must(t, w.apply(1, 3))
	if !w.settle(2 * time.Hour) {
		t.Fatal("revision 1 does not come up")
	}
	if w.service.Active != 1 || w.rollout().Phase != core.RolloutSucceeded {
		t.Fatalf("active %d, rollout %s: %s", w.service.Active, w.rollout().Phase, w.last.Waiting)
	}
	return w
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// until lets everything act until the newest rollout has entered a phase.
func until(t *testing.T, w *world, phase core.RolloutPhase) {
	t.Helper()
	for range 300 {
		if w.rollout().Phase == phase {
			return
		}
		d := w.plan(1 << 30)
		if w.rollout().Phase == phase {
			return
		}
		if !w.runAgents() && d.Empty() {
			if d.Wake.IsZero() {
				break
			}
			w.now = d.Wake
		}
	}
	t.Fatalf("rollout is %s and not %s: %s", w.rollout().Phase, phase, w.last.Waiting)
}

func wantPools(t *testing.T, w *world, want string) {
	t.Helper()
	if got := w.pools("web"); got != want {
		t.Fatalf("pools %s, want %s (%s: %s)", got, want, w.rollout().Phase, w.last.Waiting)
	}
}

// wantEnd lets everything act until the service has converged, and wants exactly count instances of the active
// revision.
func wantEnd(t *testing.T, w *world, active, count int) {
	t.Helper()
	if !w.settle(2 * time.Hour) {
		t.Fatalf("does not converge: %s", w.last.Waiting)
	}
	if w.service.Active != active || w.service.Revision != active || w.service.Count != count ||
		len(w.live(active)) != count || len(w.instances) != count {
		t.Fatalf("service %+v with %d instances, %d of them of revision %d, want %d; %s",
			w.service, len(w.instances), len(w.live(active)), active, count, w.last.Waiting)
	}
}

func (w *world) rollback(to int) error {
	history := []core.Rollout{}
	for _, r := range w.rollouts {
		history = append(history, r)
	}
	c, err := rollout.Rollback(w.view(), to, history, byAnn, w.now)
	if err == nil {
		w.change(c)
	}
	return err
}

func (w *world) scale(count int) error {
	c, err := rollout.Scale(w.view(), count)
	if err == nil {
		w.change(c)
	}
	return err
}

// wantNote wants a rollback that changes nothing, with a note.
func wantNote(t *testing.T, w *world, to int, text string) {
	t.Helper()
	history := slices.Collect(maps.Values(w.rollouts))
	c, err := rollout.Rollback(w.view(), to, history, byAnn, w.now)
	if err != nil || c.Begun != nil || c.Ended != nil || !reflect.DeepEqual(c.Service, *w.service) ||
		!strings.Contains(c.Note, text) {
		t.Errorf("rollback to %d: %+v, %v; want nothing to change: %s", to, c, err, text)
	}
}

func wantConflict(t *testing.T, err error, text string) {
	t.Helper()
	if !core.IsConflict(err) || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want a conflict: %s", err, text)
	}
	if e, ok := core.AsError(err); ok && (e.Object == "" || e.Hint == "") {
		t.Errorf("%v lacks an object or a hint: %+v", err, e)
	}
}

var byAnn = core.RolloutRequest{Action: core.RolloutForRollback, By: "ann"}
