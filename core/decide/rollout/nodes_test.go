package rollout_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

func TestUnreachableNodeKeepsItsInstances(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.node("n1", rollout.NodeUnreachable)
	w.plan(99)
	wantPools(t, w, "1:100[01 03]")
	if n := len(w.live(1)); n != 3 || w.service.Backoff != nil {
		t.Fatalf("%d instances, back-off %+v, want none replaced", n, w.service.Backoff)
	}
	w.node("n1", rollout.NodeReady)
	w.settle(time.Minute)
	wantPools(t, w, "1:100[01 02 03]")
	if w.created != 3 {
		t.Errorf("%d instances were made", w.created)
	}
}

func TestPoolOfUnreachableNodesStays(t *testing.T) {
	w := deployed(t, specOf("web"))
	for _, state := range []rollout.NodeState{rollout.NodeUnreachable, rollout.NodeDown} {
		w.node("n1", state)
		w.node("n2", state)
		w.settle(time.Minute)
		wantPools(t, w, "1:100[01 02 03]")
	}
}

func TestInstancesOfDownNodeAreReplaced(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.node("n2", rollout.NodeDown)
	w.plan(99)
	wantPools(t, w, "1:100[02]")
	if n := len(w.live(1)); n != 5 || w.service.Backoff != nil {
		t.Fatalf("%d instances, back-off %+v, want two replaced without a back-off", n, w.service.Backoff)
	}
	w.settle(time.Minute)
	wantPools(t, w, "1:100[02 04 05]")
	for _, id := range []string{"web-0001", "web-0003"} {
		if inst := w.instances[id]; inst.Desired != core.DesiredDestroy ||
			!strings.Contains(inst.Reason, "node n2 is down since noon") {
			t.Errorf("%s has the desired state %s: %q", id, inst.Desired, inst.Reason)
		}
	}
	w.node("n2", rollout.NodeReady)
	wantEnd(t, w, 1, 3)
	wantPools(t, w, "1:100[02 04 05]")
}

func TestNodeThatReturnsInTimeIsUsedAgain(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.node("n2", rollout.NodeDown)
	w.plan(99)
	w.node("n2", rollout.NodeReady)
	wantEnd(t, w, 1, 3)
	wantPools(t, w, "1:100[01 02 03]")
}

func TestCrashedNodeDoesNotServeWhenItReturns(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.crash("n1")
	w.node("n1", rollout.NodeUnreachable)
	w.plan(99)
	w.node("n1", rollout.NodeReady)
	w.plan(99)
	wantPools(t, w, "1:100[01 03]")
	wantEnd(t, w, 1, 3)
}

func TestRemovedNodeIsForgotten(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.node("n1", rollout.NodeRemoved)
	w.plan(99)
	if _, there := w.instances["web-0002"]; there || w.service.Backoff != nil {
		t.Errorf("web-0002 is there: %t; back-off %+v", there, w.service.Backoff)
	}
	wantEnd(t, w, 1, 3)
	wantPools(t, w, "1:100[01 03 04]")
}

func TestDrainedNodeIsReplacedFirst(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.drain("n2", "node n2 is drained")
	for range 100 {
		before := len(w.instances)
		w.plan(99)
		serving := 0
		for _, p := range w.routes["web"].Pools {
			serving += len(p.Endpoints)
		}
		if serving < 3 || len(w.live(1)) > 4 {
			t.Fatalf("I2: %s, %d instances", w.pools("web"), len(w.live(1)))
		}
		if !w.runAgents() && before == len(w.instances) && w.last.Empty() {
			break
		}
	}
	wantEnd(t, w, 1, 3)
	wantPools(t, w, "1:100[02 04 05]")
}

func TestCancelledNodeDrain(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.drain("n1", "node n1 is drained")
	w.plan(99)
	w.drain("n1", "")
	wantEnd(t, w, 1, 3)
	wantPools(t, w, "1:100[01 02 03]")
}

func TestDrainWithoutRoomKeepsServing(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.drain("n1", "drained")
	w.drain("n2", "drained")
	w.settle(time.Hour)
	wantPools(t, w, "1:100[01 02 03]")
}

// Instances at a target of cluster scope do not depend on the node that manages them.
func TestSharedTargetsOutliveNodes(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.node("n1", rollout.NodeUnreachable)
	v := w.view()
	v.Shared = map[rollout.Compute]bool{{Driver: "process", Target: "local"}: true}
	if d := rollout.Plan(v, w.now); !d.Empty() {
		t.Errorf("%+v", d)
	}
}

func TestDeadNodeCausesNoRollback(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = specOf("web")
	if err := w.apply(2, 3); err != nil {
		t.Fatal(err)
	}
	for w.rollout().Phase != core.RolloutBaking {
		w.plan(99)
		w.runAgents()
	}
	for _, state := range []rollout.NodeState{rollout.NodeUnreachable, rollout.NodeDown, rollout.NodeReady} {
		w.node("n1", state)
		w.plan(99)
		if p := w.rollout().Phase; p != core.RolloutBaking {
			t.Fatalf("%v: the rollout is %s: %+v", state, p, w.rollout().Failure)
		}
		w.runAgents()
	}
	w.settle(2 * time.Hour)
	if p := w.rollout().Phase; p != core.RolloutSucceeded {
		t.Fatalf("the rollout is %s", p)
	}
}

// A switch does not wait for the data plane of a node that is down. A draining instance waits for it until the drain
// deadline (I5).
func TestSwitchWithUnreachableTrafficNode(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = specOf("web")
	if err := w.apply(2, 3); err != nil {
		t.Fatal(err)
	}
	for w.rollout().Phase != core.RolloutVerifying {
		w.plan(99)
		w.runAgents()
	}
	w.node("n1", rollout.NodeUnreachable)
	w.node("n1", rollout.NodeDown)
	w.settle(2 * time.Minute)
	if p := w.rollout().Phase; p != core.RolloutRetiring {
		t.Fatalf("the rollout is %s: %s", p, w.last.Waiting)
	}
	w.now = w.service.KeepUntil
	w.plan(99)
	w.plan(99)
	for range 5 {
		w.runAgents()
		w.plan(99)
	}
	if blue, exists := w.instances["web-0001"]; exists && blue.Desired != core.DesiredDestroy {
		t.Fatalf("%s waits for a node that is down: %s", blue.ID, w.last.Waiting)
	}
}

// A machine that has vanished loses its instances before it is down, unless a second one could do harm.
func TestInstancesOfVanishedNode(t *testing.T) {
	withVolume := deployed(t, specOf("web"))
	withVolume.specs[1].Volumes = []core.VolumeSpec{{Name: "data", Source: "/srv/data", ReadOnly: true}}
	for name, test := range map[string]struct {
		*world
		isReplaced bool
	}{
		"no data": {deployed(t, specOf("web")), true}, "a volume": {withVolume, false}, "once": {singleWorld(t), false},
	} {
		w, before := test.world, test.created
		w.nodes[w.instances[w.live(1)[0]].Node] = rollout.Node{State: rollout.NodeUnreachable, Vanished: true}
		w.settle(time.Minute)
		if (w.created > before) != test.isReplaced {
			t.Errorf("%s: %d instances were added", name, w.created-before)
		}
	}
}
