package volumes_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// A drain stops the instances that cannot move after the others have left, and callers before the services that they
// call.
func TestInterruptedInstancesStopInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		want := func(want ...string) {
			t.Helper()
			var got []string
			for id, inst := range state.Instances.All(c.state.View()) {
				if inst.Interrupted {
					got = append(got, id)
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("%q are interrupted, want %q", got, want)
			}
		}
		drain := func(interrupt bool) {
			c.put(func(tx *state.Tx) {
				state.Members.Put(tx, "n1", core.Member{
					Format: 1, Name: "n1", State: core.MemberActive, Drain: &core.Drain{Interrupt: interrupt},
				})
			})
		}
		c.put(func(tx *state.Tx) {
			state.Nodes.Put(tx, "n2", core.Node{
				Format: 1, Name: "n2",
				Targets: []core.Target{{Kind: core.DriverCompute, Driver: "process", Name: "local", Healthy: true}},
			})
			for name, driver := range map[string]string{"web": "process", "queue": "only-here"} {
				spec := core.Spec{Compute: core.Compute{Driver: driver}, Calls: []core.Call{{Service: "db"}}}
				state.Revisions.Put(tx, name+"/1", core.Revision{Format: 1, Service: name, Number: 1, Spec: spec})
				state.Services.Put(tx, name, core.Service{Format: 1, Name: name, Revision: 1, Active: 1, Revisions: 1})
				state.Instances.Put(tx, name+"-a", core.Instance{
					Format: 1, ID: name + "-a", Service: name, Revision: 1, Node: "n1", Desired: core.DesiredRun,
				})
			}
		})
		drain(true)
		want()
		drain(false)
		c.put(func(tx *state.Tx) { state.Instances.Delete(tx, "web-a") })
		want()
		drain(true)
		want("queue-a")
		c.put(func(tx *state.Tx) { state.Instances.Delete(tx, "queue-a") })
		want("db-a")
	})
}
