package features_test

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

func (w *world) roomFor(instances int64) {
	w.update("agent:n1", func(tx *state.Tx) {
		n, _ := state.Nodes.Get(tx, "n1")
		n.Targets[0].Capacity = core.Resources{Memory: instances * 100 << 20}
		state.Nodes.Put(tx, "n1", n)
	})
}

// keepWarm releases a service twice. Its first revision then stays warm for a day.
func (w *world) keepWarm(name string, counts ...int) {
	for i, count := range counts {
		d := version(name, i+1, count)
		d.Spec.Resources.Memory, d.Spec.Rollout.KeepPrevious = 100<<20, core.Duration(24*time.Hour)
		w.apply(d)
		w.until("the release is done", func(v *state.View) bool {
			r, _ := state.Rollouts.Get(v, core.RolloutID(name, i+1))
			return r.Phase.Good()
		})
	}
}

// awaitHealthy waits until a service has some healthy instances of revisions 1 and 2, and no others.
func (w *world) awaitHealthy(service string, first, second int) core.Service {
	w.t.Helper()
	w.until("the instances of "+service+" are as wanted", func(v *state.View) bool {
		var all, healthy [3]int
		for id, inst := range state.Instances.By(v, state.ByService, service) {
			all[inst.Revision]++
			if status, _ := state.InstanceStatuses.Get(v, id); status.Healthy && inst.Desired == core.DesiredRun {
				healthy[inst.Revision]++
			}
		}
		want := [3]int{0, first, second}
		return all == want && healthy == want
	})
	svc, _ := state.Services.Get(w.state.View(), service)
	return svc
}

func TestCustomersComeBeforeAWarmRevision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.roomFor(3)
		w.keepWarm("shop", 1, 1)
		w.scaled(byRequests(10))
		c := customersOf(w, 190)
		c.scales()
		if svc := w.awaitHealthy("shop", 1, 2); svc.Previous != 1 {
			t.Errorf("there is room for the warm revision: %+v", svc)
		}

		c.send(290)
		if svc := w.awaitHealthy("shop", 0, 3); svc.Evicted == nil || svc.Unmet != nil || svc.Unplaced != nil {
			t.Errorf("%+v", svc)
		}

		unmet := func(want int) {
			t.Helper()
			w.until("the lack of room is stored", func(v *state.View) bool {
				svc, _ := state.Services.Get(v, "shop")
				return cmp.Or(svc.Unmet, &core.Unplaced{}).Instances == want
			})
		}
		c.send(490)
		unmet(2)

		applied, err := w.ops.Rollback(w.ctx, ann(), "shop", 0)
		w.must(err)
		w.awaitHealthy("shop", 3, 0)
		if !strings.Contains(strings.Join(applied.Warnings, "\n"), "one by one") || c.refused > 0 {
			t.Errorf("the rollback warns of %q, and customers were refused in %d steps", applied.Warnings, c.refused)
		}

		c.send(290)
		unmet(0)
	})
}

func TestOnlyWarmRevisionsInTheWayEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.roomFor(6)
		for _, name := range []string{"a", "bb", "shop"} {
			w.keepWarm(name, 1, 1)
		}

		for i, warm := range [][3]int{{1, 1, 0}, {1, 0, 0}, {0, 0, 0}} {
			_, err := w.ops.Scale(w.ctx, core.VerbServiceScale.By("local:ann", ""), "shop", i+2)
			w.must(err)
			w.awaitHealthy("shop", warm[2], i+2)
			w.awaitHealthy("a", warm[0], 1)
			w.awaitHealthy("bb", warm[1], 1)
		}
	})
}

func TestRollbackNamesTheFormerCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.keepWarm("shop", 3, 1)

		applied, err := w.ops.Rollback(w.ctx, ann(), "shop", 0)
		w.must(err)
		hasCommand := func(line string) bool { return strings.HasSuffix(line, "instar service scale shop 3") }
		if !slices.ContainsFunc(applied.Warnings, hasCommand) {
			t.Errorf("it warns of %q", applied.Warnings)
		}
	})
}
