package volumes

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// withDatabase gives the service shop a volume on n1, in a cluster of three nodes with rsync.
func withDatabase(t *testing.T, change func(*core.Spec, map[string]*core.Node)) *Feature {
	t.Helper()
	f := newFeature(t)
	spec := core.Spec{Single: true, Volumes: []core.VolumeSpec{{Name: "data", Path: "data"}}}
	spec.Compute.Driver = "process"
	nodes := map[string]*core.Node{}
	for _, name := range []string{"n1", "n2", "n3"} {
		nodes[name] = &core.Node{
			Format: core.Format, Name: name, Transfers: true,
			Targets: []core.Target{{Kind: core.DriverCompute, Driver: "process", Name: "local", Healthy: true}},
		}
	}
	change(&spec, nodes)
	f.write(t, func(tx *state.Tx) {
		for name, node := range nodes {
			state.Nodes.Put(tx, name, *node)
			state.Members.Put(tx, name, core.Member{Format: core.Format, Name: name, State: core.MemberActive})
		}
		state.Revisions.Put(tx, "shop/2", core.Revision{Format: core.Format, Service: "shop", Number: 2, Spec: spec})
		planning.PutVolumes(tx, "shop", "n1", &spec, time.Now())
	})
	return f
}

func TestMoveIsRefusedInItsPlan(t *testing.T) {
	type nodes = map[string]*core.Node
	for want, change := range map[string]func(*core.Spec, nodes){
		"node n1 has no rsync":     func(_ *core.Spec, n nodes) { n["n1"].Transfers = false },
		"node n2 has no rsync":     func(_ *core.Spec, n nodes) { n["n2"].Transfers = false },
		"no node has driver":       func(_ *core.Spec, n nodes) { n["n2"].Targets[0].Driver = "libvirt" },
		"has the source /srv/shop": func(s *core.Spec, _ nodes) { s.Volumes[0].Source = "/srv/shop" },
		"memory: 2MiB needed": func(s *core.Spec, n nodes) {
			s.Resources.Memory, n["n2"].Targets[0].Capacity.Memory = 2<<20, 1<<20
		},
	} {
		_, err := withDatabase(t, change).PlanMove(t.Context(), "shop", "n2")
		if e, is := core.AsError(err); !is || !strings.Contains(e.Message, want) || e.Hint == "" {
			t.Errorf("%v, want %q and a remedy", err, want)
		}
	}
}

func TestMoveToANodeThatIsAway(t *testing.T) {
	for _, away := range []core.NodeState{core.NodeUnreachable, core.NodeDown} {
		f := withDatabase(t, func(*core.Spec, map[string]*core.Node) {})
		f.write(t, func(tx *state.Tx) {
			state.NodeStatuses.Put(tx, "n2", core.NodeStatus{Format: core.Format, Node: "n2", State: away})
		})

		_, err := f.PlanMove(t.Context(), "shop", "n2")

		if e, is := core.AsError(err); !is || !strings.Contains(e.Hint, "a node that is ready") {
			t.Errorf("n2 is %s: %+v", away, e)
		}
	}
}

func TestStandaloneNodeDoesNotLackRsync(t *testing.T) {
	f := withDatabase(t, func(_ *core.Spec, n map[string]*core.Node) { n["n1"].Transfers = false })
	f.write(t, func(tx *state.Tx) {
		state.Members.Delete(tx, "n1")
		_, err := planning.Move{Service: "shop", From: "n1"}.Target(tx)
		if err == nil || !strings.Contains(err.Message, "not a member") {
			t.Errorf("got %v", err)
		}
	})
}

// After a failure, a drain waits and tries another node. It does not repeat what an operator has cancelled.
func TestDrainRepeatsAMove(t *testing.T) {
	f, now := withDatabase(t, func(*core.Spec, map[string]*core.Node) {}), time.Now().UTC().Round(0)
	f.Now = func() time.Time { return now }
	f.write(t, func(tx *state.Tx) {
		state.Members.Put(tx, "n1", core.Member{
			Format: core.Format, Name: "n1", State: core.MemberActive, Drain: &core.Drain{Since: now},
		})
	})
	attempt := func() (move core.VolumeMove, wait time.Duration) {
		f.write(t, func(tx *state.Tx) {
			wait = beginNextMove(tx, "n1", now)
			move, _ = state.VolumeMoves.Get(tx, "shop")
		})
		return move, wait
	}
	for i, want := range []string{"n2", "n3", "n2", "n3"} {
		move, _ := attempt()
		if !move.IsActive() || move.To != want {
			t.Fatalf("attempt %d is %+v, want one to %s", i, move, want)
		}
		f.write(t, func(tx *state.Tx) { (&step{tx: tx, service: "shop", now: now}).failMove(&move, "no room") })
		early, wait := attempt()
		if early.IsActive() || wait != firstMoveRetry<<i {
			t.Fatalf("after failure %d: %+v, the next attempt in %s", i, early, wait)
		}
		now = now.Add(wait)
	}
	if _, err := f.CancelMove(t.Context(), core.Meta{Principal: "local:ann", Verb: "test"}, "shop"); err != nil {
		t.Fatal(err)
	}
	now = now.Add(time.Hour)
	if move, wait := attempt(); move.IsActive() || wait != 0 {
		t.Errorf("after the cancel: %+v, the next attempt in %s", move, wait)
	}
}

// A rollout that begins after the first copy may change the volumes or their users, so the switch does not happen.
func TestRolloutFailsAMove(t *testing.T) {
	f := withDatabase(t, func(*core.Spec, map[string]*core.Node) {})
	move, err := f.MoveVolumes(t.Context(), core.Meta{Principal: "local:ann", Verb: "test"}, "shop", "n2")
	if err != nil {
		t.Fatal(err)
	}
	f.write(t, func(tx *state.Tx) {
		svc, _ := state.Services.Get(tx, "shop")
		svc.Rollouts, move.State = 1, core.VolumeSending
		state.Services.Put(tx, "shop", svc)
		state.VolumeStatuses.Put(tx, core.VolumeStatusID("n2", "shop", move.Name), core.VolumeStatus{
			Format: core.Format, Node: "n2", Service: "shop", Job: move.Name, State: core.VolumeMoved,
		})
		(&step{tx: tx, service: "shop", now: time.Now()}).advanceMove(&move)
	})
	if vol, _ := state.Volumes.Get(f.State.View(), "shop/data"); move.State != core.VolumeFailed || vol.Node != "n1" {
		t.Errorf("the move is %+v, and the volume on %s", move, vol.Node)
	}
}

// A cancelled move takes its request for a replacement back, but not that of an operator.
func TestCancelledMoveFreesItsInstance(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*core.Instance)
		isFree bool
	}{
		"other words":     {func(inst *core.Instance) { inst.Reason = "plum ladder violet" }, true},
		"leader of 1.0.0": {func(inst *core.Instance) { inst.AskedBy = "" }, true},
		"restart":         {func(inst *core.Instance) { inst.AskReplacement("restart") }, false},
	} {
		f := withDatabase(t, func(*core.Spec, map[string]*core.Node) {})
		meta := core.Meta{Principal: "local:ann", Verb: "test"}
		move, err := f.MoveVolumes(t.Context(), meta, "shop", "n2")
		if err != nil {
			t.Fatal(err)
		}

		f.write(t, func(tx *state.Tx) {
			state.Instances.Put(tx, "shop-a", core.Instance{
				Format: core.Format, ID: "shop-a", Service: "shop", Revision: 2, Node: "n1", Desired: core.DesiredRun,
			})
			s := &step{tx: tx, service: "shop", now: time.Now()}
			s.beginSwitch(&move)
			s.stopForMove(&move)

			inst, _ := state.Instances.Get(tx, "shop-a")
			if inst.Reason == "" {
				t.Errorf("%s: the move does not replace the instance", name)
			}
			c.change(&inst)
			state.Instances.Put(tx, inst.ID, inst)
		})

		if _, err := f.CancelMove(t.Context(), meta, "shop"); err != nil {
			t.Fatal(err)
		}
		f.write(t, func(tx *state.Tx) {
			cancelled, _ := state.VolumeMoveOf(tx, "shop")
			if cancelled.State != core.VolumeFailed {
				(&step{tx: tx, service: "shop", now: time.Now()}).advanceMove(&cancelled)
			}
		})
		if inst, _ := state.Instances.Get(f.State.View(), "shop-a"); (inst.Reason == "") != c.isFree {
			t.Errorf("%s: the instance is %+v", name, inst)
		}
	}
}

// The other nodes have the driver, so the advice to add it would mislead.
func TestNoFurtherNodeIsNoMissingDriver(t *testing.T) {
	f := withDatabase(t, func(*core.Spec, map[string]*core.Node) {})
	f.write(t, func(tx *state.Tx) {
		_, err := planning.Move{Service: "shop", From: "n1", Except: []string{"n2", "n3"}}.Target(tx)
		if err == nil || !strings.HasSuffix(err.Message, "no further node has a compute target") {
			t.Errorf("got %v", err)
		}
	})
}
