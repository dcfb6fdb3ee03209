package features_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// drift notes that a file under all instances that run has changed.
func (w *world) drift() {
	w.update("agent:n1", func(tx *state.Tx) {
		for id := range state.Instances.All(w.state.View()) {
			s, _ := state.InstanceStatuses.Get(tx, id)
			s.Drift = &core.Drift{Message: "/usr/bin/python3 has changed", Since: time.Now()}
			state.InstanceStatuses.Put(tx, id, s)
		}
	})
}

// replacing counts the services that have more instances than they want, and those with drift left.
func replacing(v *state.View) (now, left int) {
	for name, svc := range state.Services.All(v) {
		instances, drifted := 0, false
		for id, inst := range state.Instances.By(v, state.ByService, name) {
			if s, _ := state.InstanceStatuses.Get(v, id); inst.Desired == core.DesiredRun {
				instances++
				drifted = drifted || s.Drift != nil
			}
		}
		if instances > svc.Count {
			now++
		}
		if drifted {
			left++
		}
	}
	return now, left
}

// many applies services with two instances each, the first of them made from something else.
func (w *world) many(services, others int) {
	var declared []core.Declared
	for i := range services {
		d := version(fmt.Sprintf("s%02d", i), 1, 2)
		d.Spec.Routes[0].Listen = fmt.Sprintf(":%d", 8100+i)
		if i < others {
			d.Spec.Artifact.Source = "other"
		}
		declared = append(declared, d)
	}
	w.apply(declared...)
	for _, d := range declared {
		w.rest(d.Name, 1, d.Count)
	}
}

func TestDriftOfManyServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.many(12, 0)
		w.drift()
		most := 0
		w.until("nothing has drifted any more", func(v *state.View) bool {
			now, left := replacing(v)
			most = max(most, now)
			return left == 0
		})
		if most == 0 || most > 4 {
			t.Errorf("%d services replaced instances at a time, want some, and at most 4", most)
		}
	})
}

// A larger cluster replaces as many services at a time as it has nodes.
func TestDriftInALargerCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.update("agent:n1", func(tx *state.Tx) {
			for i := 2; i <= 6; i++ {
				name := fmt.Sprint("n", i)
				state.Nodes.Put(tx, name, core.Node{Format: core.Format, Name: name})
			}
		})
		w.many(12, 0)
		w.drift()
		most := 0
		w.until("nothing has drifted any more", func(v *state.View) bool {
			now, left := replacing(v)
			most = max(most, now)
			return left == 0
		})
		if most <= 4 || most > 6 {
			t.Errorf("%d services replaced instances at a time, want more than 4, and at most 6", most)
		}
	})
}

// Services whose replacements do not come hold up the others for a while only.
func TestDriftThatStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		const stuck = 4
		w.many(8, stuck)
		w.set(func() { w.failing["other"] = &core.Failure{Message: "no module named encodings"} })
		w.drift()
		drifted := time.Now()
		w.until("four minutes have passed", func(*state.View) bool { return time.Since(drifted) > 4*time.Minute })
		w.until("only what breaks is as it was", func(v *state.View) bool {
			_, left := replacing(v)
			return left == stuck
		})
	})
}
