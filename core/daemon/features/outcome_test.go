package features_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// TestAnswersNameTheRolloutsThatDecide: those that a verb begins, those that it ends, and those that were under way to
// the same already; when a request comes again, too.
func TestAnswersNameTheRolloutsThatDecide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(version("shop", 1, 2))
		w.rest("shop", 1, 2)
		w.set(func() { w.bad["shop-2.tar.gz"] = true })
		want := func(a core.Applied, rollouts string, revision int) {
			t.Helper()
			if fmt.Sprint(a.Rollouts) != rollouts || a.Revision != revision {
				t.Errorf("%+v, want rollouts %s and revision %d", a, rollouts, revision)
			}
		}
		want(w.apply(version("shop", 2, 2)), "[shop/2]", 0)
		if p := w.planned(version("shop", 2, 2)); p.Action != core.ActionNone || p.Rollout != "shop/2" || p.FromCount != 2 {
			t.Errorf("%+v", p)
		}
		again := w.apply(version("shop", 2, 2))
		want(again, "[shop/2]", 0)
		if again.Receipt.Seq != 0 {
			t.Errorf("%+v was written", again.Receipt)
		}
		want(w.apply(version("shop", 2, 3)), "[shop/2]", 0)

		meta := ann()
		meta.RequestID = "undo"
		for range 2 {
			a, err := w.ops.Rollback(w.ctx, meta, "shop", 0)
			w.must(err)
			want(a, "[shop/2]", 1)
		}
		a, err := w.ops.Rollback(w.ctx, ann(), "shop", 0)
		w.must(err)
		want(a, "[]", 1)
		if a.Receipt.Seq != 0 || !strings.Contains(a.Note, "revision 1 serves") {
			t.Errorf("%+v", a)
		}
		for range 2 {
			a, err = w.ops.Abort(w.ctx, ann(), "shop/2")
			w.must(err)
			want(a, "[]", 1)
		}
		w.rest("shop", 1, 2)
	})
}

func TestRollbacksAtATimeAreOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for v := 1; v <= 3; v++ {
			w.apply(version("shop", v, 2))
			w.phase(fmt.Sprintf("shop/%d", v),
				map[bool]core.RolloutPhase{true: core.RolloutSucceeded, false: core.RolloutRetiring}[v == 1])
		}
		var group sync.WaitGroup
		for range 8 {
			group.Go(func() {
				if a, err := w.ops.Rollback(w.ctx, ann(), "shop", 0); err != nil || a.Revision != 2 {
					t.Errorf("%+v, %v", a, err)
				}
			})
		}
		group.Wait()
		w.rest("shop", 2, 2)
		if svc, _ := state.Services.Get(w.state.View(), "shop"); svc.Rollouts != 4 {
			t.Errorf("%d rollouts", svc.Rollouts)
		}
	})
}

// TestWarmRevisionGoesIfThereIsNoRoom for another one beside it.
func TestWarmRevisionGoesIfThereIsNoRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.update("agent:n1", func(tx *state.Tx) {
			n, _ := state.Nodes.Get(tx, "n1")
			n.Targets[0].Capacity = core.Resources{Memory: 250 << 20}
			state.Nodes.Put(tx, "n1", n)
		})
		large := func(v int) core.Declared {
			d := version("shop", v, 1)
			d.Spec.Resources.Memory = 100 << 20
			d.Spec.Rollout.KeepPrevious = core.Duration(time.Hour)
			return d
		}
		w.apply(large(1))
		w.rest("shop", 1, 1)
		w.apply(large(2))
		w.phase("shop/2", core.RolloutRetiring)
		w.apply(large(3))
		w.phase("shop/3", core.RolloutRetiring)
		if svc, _ := state.Services.Get(w.state.View(), "shop"); svc.Active != 3 || svc.Previous != 2 {
			t.Errorf("%+v", svc)
		}
	})
}

// TestFirstRevisionIsWatchedAgain when it is applied again after a bad bake.
func TestFirstRevisionIsWatchedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(version("shop", 1, 1))
		w.phase("shop/1", core.RolloutBaking)
		w.set(func() { w.missing[w.instances()[0]] = true })
		w.phase("shop/1", core.RolloutFailed)
		w.rest("shop", 1, 1)
		if a := w.apply(version("shop", 1, 1)); fmt.Sprint(a.Rollouts) != "[shop/2]" {
			t.Errorf("%+v", a)
		}
		w.phase("shop/2", core.RolloutSucceeded)
		if a := w.apply(version("shop", 1, 1)); len(a.Rollouts) != 0 || a.Receipt.Seq != 0 {
			t.Errorf("%+v", a)
		}
	})
}
