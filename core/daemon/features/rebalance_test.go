package features_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/deploytest"
	"github.com/instarhq/instar/core/state"
)

// crowded is a cluster whose node n1 has all instances of the service web.
func crowded(t *testing.T, instances int) (*cluster, *deploy.Engine) {
	t.Helper()
	c := newCluster(t, false, "n1", "n2", "n3")
	c.stop() // the controller must not replace anything: the test checks the requests
	c.write(func(tx *state.Tx) {
		for _, name := range []string{"n1", "n2", "n3"} {
			state.Nodes.Put(tx, name, core.Node{Format: core.Format, Name: name, Targets: []core.Target{
				{Kind: core.DriverCompute, Driver: "process", Name: "local", Scope: core.ScopeNode, Healthy: true},
			}})
		}
		state.Services.Put(tx, "web", core.Service{
			Format: core.Format, Name: "web", Count: instances, Revision: 1, Active: 1, Revisions: 1,
		})
		state.Revisions.Put(tx, core.RevisionID("web", 1), core.Revision{
			Format: core.Format, Service: "web", Number: 1, Spec: core.Spec{Compute: core.Compute{Driver: "process"}},
		})
		for i := range instances {
			id := fmt.Sprint("web-", i)
			state.Instances.Put(tx, id, core.Instance{
				Format: core.Format, ID: id, Service: "web", Revision: 1, Node: "n1", Driver: "process",
				Target: "local", Desired: core.DesiredRun,
			})
			state.InstanceStatuses.Put(tx, id, core.InstanceStatus{
				Format: core.Format, ID: id, Service: "web", Node: "n1", Phase: core.InstanceRunning, Healthy: true, Verified: true,
			})
		}
	})
	return c, deploy.New(deploytest.Config(c.state))
}

func TestRebalance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ops := crowded(t, 6)
		if _, err := ops.PlanRebalance([]string{"nothing"}); !core.IsNotFound(err) {
			t.Errorf("a service that does not exist: %v", err)
		}
		plan, err := ops.PlanRebalance(nil)
		if err != nil || len(plan.Moves) != 4 || fmt.Sprint(plan.Nodes) != "map[n1:2 n2:2 n3:2]" {
			t.Fatalf("%+v, %v", plan, err)
		}
		if !ops.CanRebalance() {
			t.Error("a plan has moves, and CanRebalance finds none")
		}
		meta := core.Meta{Principal: "local:ann", Verb: "service.rebalance"}
		if _, err := ops.Rebalance(t.Context(), meta, []string{"web"}); err != nil {
			t.Fatal(err)
		}
		marked := 0
		for _, inst := range state.Instances.All(c.state.View()) {
			if strings.Contains(inst.Reason, "local:ann") && inst.Desired == core.DesiredRun {
				marked++
			}
		}
		if marked != 4 {
			t.Errorf("%d instances will be replaced", marked)
		}
		seq := c.store.Seq()
		if _, err := ops.Rebalance(t.Context(), meta, nil); err != nil || c.store.Seq() != seq {
			t.Errorf("a second request: %v", err)
		}
	})
}

func TestRebalanceLeavesRolloutsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ops := crowded(t, 4)
		c.write(func(tx *state.Tx) {
			svc, _ := state.Services.Get(tx, "web")
			svc.Rollouts = 1
			state.Services.Put(tx, "web", svc)
			state.Rollouts.Put(tx, "web/1", core.Rollout{
				Format: core.Format, Service: "web", Number: 1, Phase: core.RolloutVerifying,
			})
		})
		plan, err := ops.PlanRebalance(nil)
		if err != nil || len(plan.Moves) != 0 || len(plan.Skipped) != 1 ||
			!strings.Contains(plan.Skipped[0].Reason, "web/1 is in progress") {
			t.Errorf("%+v, %v", plan, err)
		}
	})
}

// The service object says once that there is no room, whatever is tried in the meantime. When there is room, it does
// not say that any more.
func TestNoRoomIsOnRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := crowded(t, 0)
		capacity := func(cpu int64) {
			c.write(func(tx *state.Tx) {
				for _, name := range []string{"n1", "n2", "n3"} {
					node, _ := state.Nodes.Get(tx, name)
					node.Targets[0].Capacity.CPU = cpu
					state.Nodes.Put(tx, name, node)
				}
			})
		}
		capacity(100)
		c.write(func(tx *state.Tx) {
			rev, _ := state.Revisions.Get(tx, "web/1")
			rev.Spec.Resources.CPU = 500
			state.Revisions.Put(tx, "web/1", rev)
			svc, _ := state.Services.Get(tx, "web")
			svc.Count = 2
			state.Services.Put(tx, "web", svc)
		})
		c.lead()
		c.after(time.Minute)
		svc, _ := state.Services.Get(c.state.View(), "web")
		if svc.Unplaced == nil || svc.Unplaced.Instances != 2 || !strings.Contains(svc.Unplaced.Reason, "500 needed") {
			t.Fatalf("%+v", svc.Unplaced)
		}
		if written := len(c.history(core.KindService)); written > 5 {
			t.Errorf("the service was written %d times", written)
		}

		constrain := func(to ...core.Constraint) {
			c.write(func(tx *state.Tx) {
				rev, _ := state.Revisions.Get(tx, "web/1")
				rev.Spec.Constraints = to
				state.Revisions.Put(tx, "web/1", rev)
			})
		}
		constrain(core.Constraint{Attribute: "node.labels.gpu", Operator: core.ConstraintExists})
		c.after(time.Minute)
		if svc, _ := state.Services.Get(c.state.View(), "web"); !strings.Contains(svc.Unplaced.Reason, "gpu") {
			t.Errorf("the cause has changed, but the service has %+v", svc.Unplaced)
		}

		constrain()
		capacity(1000)
		c.after(time.Minute)
		if svc, _ := state.Services.Get(c.state.View(), "web"); svc.Unplaced != nil {
			t.Errorf("there is room, but the service has %+v", svc.Unplaced)
		}
	})
}

func TestStartingDriverIsNoLackOfRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := crowded(t, 0)
		unplacedWith := func(reason string) *core.Unplaced {
			c.write(func(tx *state.Tx) {
				for _, name := range []string{"n1", "n2", "n3"} {
					node, _ := state.Nodes.Get(tx, name)
					node.Targets[0].Healthy, node.Targets[0].Reason = false, reason
					state.Nodes.Put(tx, name, node)
				}
				svc, _ := state.Services.Get(tx, "web")
				if svc.Count != 2 {
					svc.Count = 2
					state.Services.Put(tx, "web", svc)
				}
			})
			c.after(time.Minute)
			svc, _ := state.Services.Get(c.state.View(), "web")
			return svc.Unplaced
		}
		c.lead()

		if unplacedWith(core.TargetStarting) != nil {
			t.Error("there is no room while the driver starts")
		}
		if unplacedWith("it has crashed") == nil {
			t.Error("nothing says that the instances have no place")
		}
	})
}
