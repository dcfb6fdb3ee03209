package relay_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/plugins/traffic/relay/plan"
)

func newPair(t *testing.T) *world {
	w := newWorld(t)
	w.update(func(tx *state.Tx) {
		join(tx, "n1", "10.0.0.1:4748", "a", "")
		join(tx, "n2", "10.0.0.2:4748", "b", "10.0.0.2:4749")
	})
	return w
}

func (d *driver) with(do func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	do()
}

func TestOneInstanceAmongManyIsASmallChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPair(t)
		w.update(func(tx *state.Tx) {
			for i := range 200 {
				run(tx, fmt.Sprint("web-", i), "n2", "127.0.0.1:21001")
			}
		})
		w.driver.with(func() { w.driver.sent = 0 })
		w.update(func(tx *state.Tx) { run(tx, "web-new", "n2", "127.0.0.1:21002") })
		w.driver.with(func() {
			if d := w.driver; len(d.plan.Reaches) != 201 || d.sent > 200 {
				t.Errorf("%d bytes were sent, and %d endpoints are reached", d.sent, len(d.plan.Reaches))
			}
		})
	})
}

// Instances come and go and leave their route, while the driver changes its version, and loses answers and its state.
func TestChangesAddUpToThePlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, random := newPair(t), rand.New(rand.NewPCG(1, 1))
		want := plan.NewEndpoints()
		for step := range 300 {
			w.driver.with(func() {
				w.driver.isOld, w.driver.losesAnswers = random.IntN(10) == 0, random.IntN(10) == 0
				if random.IntN(20) == 0 {
					w.driver.generation, w.driver.plan = 0, plan.Plan{}
				}
			})
			e := plan.Endpoint{Instance: fmt.Sprint("web-", random.IntN(12)), Address: "127.0.0.1:21001"}
			_, exists := state.Instances.Get(w.state.View(), e.Instance)
			switch choice := random.IntN(8); {
			case choice == 0:
				w.update(func(tx *state.Tx) { state.Routes.Delete(tx, "shop") })
			case exists:
				w.update(func(tx *state.Tx) {
					state.Instances.Delete(tx, e.Instance)
					state.InstanceStatuses.Delete(tx, e.Instance)
				})
				want.Apply(plan.Change{IDs: []string{e.ID()}})
			case choice < 3:
				w.update(func(tx *state.Tx) { run(tx, e.Instance, "n1", e.Address) })
				want.Serves[e.ID()] = e
			default:
				w.update(func(tx *state.Tx) { run(tx, e.Instance, "n2", e.Address) })
				e.Node = "n2"
				want.Reaches[e.ID()] = e
			}
			p, _ := w.driver.current()
			if _, got := p.Split(); !maps.Equal(got.Serves, want.Serves) || !maps.Equal(got.Reaches, want.Reaches) {
				t.Fatalf("step %d: the driver has %v, want %v", step, got, want)
			}
			if slices.ContainsFunc(p.Reaches, func(e plan.Endpoint) bool {
				return w.reach(core.Endpoint{Instance: e.Instance, Address: e.Address}) != "127.75.0.1:21001"
			}) {
				t.Fatalf("step %d: not all of %v are reached", step, p.Reaches)
			}
		}
	})
}
