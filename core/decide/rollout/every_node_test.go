package rollout_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/decide/rollout"
)

func (w *world) computes() (targets []place.Target) {
	for _, node := range w.hosts {
		target := place.Target{Key: place.Key{Node: node, Driver: "process", Name: "local"}, Healthy: true}
		if w.nodes[node] != (rollout.Node{}) {
			target.Closed = "closed"
		}
		targets = append(targets, target)
	}
	return targets
}

// everyNodeWorld has four nodes. Revisions 1 to 3 run on all of them, 4 on all but n2, and 5 never becomes healthy.
// Revisions 6 to 8 have a count: with blue-green, rolling, and as a single instance.
func everyNodeWorld() *world {
	w := newWorld()
	w.hosts = []string{"n1", "n2", "n3", "n4"}
	for revision := 1; revision <= 8; revision++ {
		s := specOf("web")
		s.Rollout.KeepPrevious, w.specs[revision] = 0, s
		s.EveryNode = revision <= 5
		if s.EveryNode || revision == 7 {
			s.Rollout.Strategy, s.Rollout.MaxSurge, s.Rollout.MaxUnavailable = core.StrategyRolling, "0", "1"
		}
	}
	w.specs[4].Constraints = []core.Constraint{
		{Attribute: "node.name", Operator: core.ConstraintNotEqual, Values: []string{"n2"}},
	}
	w.bad[5] = true
	w.specs[8].Single, w.specs[8].Rollout.Strategy = true, core.StrategyRecreate
	return w
}

// coveredNodes returns the nodes that answer and have a healthy instance. It fails if one has two of every_node.
func (w *world) coveredNodes(t rapid.TB) (nodes []string) {
	alive := map[string]int{}
	for id, inst := range w.instances {
		if w.specs[inst.Revision].EveryNode && !w.statuses[id].Phase.Over() {
			if alive[inst.Node]++; alive[inst.Node] > 1 {
				t.Fatalf("node %s has two instances", inst.Node)
			}
		}
		if inst.Desired == core.DesiredRun && w.statuses[id].Healthy && w.nodes[inst.Node].State == rollout.NodeReady {
			nodes = append(nodes, inst.Node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

func TestEveryNodeRollsOneNodeAtATime(t *testing.T) {
	w := everyNodeWorld()
	for _, step := range []struct{ to, active, least int }{{1, 1, 0}, {2, 2, 3}, {5, 2, 3}, {4, 4, 3}, {1, 1, 3}} {
		if err := w.apply(step.to, 1); err != nil {
			t.Fatal(err)
		}
		for range 300 {
			w.plan(1 << 30)
			if nodes := w.coveredNodes(t); len(nodes) < step.least {
				t.Fatalf("on the way to revision %d, only %v serve", step.to, nodes)
			}
			w.runAgents()
			w.now = w.now.Add(5 * time.Second)
		}
		if live := w.live(step.active); w.service.Active != step.active || len(live) != w.service.Count {
			t.Fatalf("after revision %d: %+v has %v; %s", step.to, w.service, live, w.last.Waiting)
		}
	}
}

// Whatever happens, each open node has one instance in the end. Dead nodes stay dead, and stall nothing.
func TestEveryNodeConverges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := everyNodeWorld()
		_ = w.apply(1, 1) // a new service refuses nothing
		w.settle(time.Hour)
		hasCounts := rapid.Bool().Draw(t, "with counts") // a single instance waits for a dead node
		node := rapid.SampledFrom(w.hosts[1:])

		for range rapid.IntRange(1, 15).Draw(t, "events") {
			ids := slices.Sorted(maps.Keys(w.instances))
			switch event := rapid.IntRange(0, 4).Draw(t, "event"); {
			case event == 0 && hasCounts:
				_ = w.apply(rapid.IntRange(6, 8).Draw(t, "revision"), 2) // it may be in progress already
			case event == 0:
				w.node(node.Draw(t, "node"), rapid.SampledFrom([]rollout.NodeState{0, rollout.NodeDown}).Draw(t, "state"))
			case event == 1:
				w.drain(node.Draw(t, "node"), rapid.SampledFrom([]string{"", "drained"}).Draw(t, "drain"))
			case event == 2 && len(ids) > 0:
				if id := rapid.SampledFrom(ids).Draw(t, "instance"); !w.statuses[id].Phase.Over() {
					w.ends(id, core.InstanceFailed)
				}
			default:
				_ = w.apply(rapid.IntRange(1, 5).Draw(t, "revision"), 1)
			}
			for range rapid.IntRange(1, 12).Draw(t, "steps") {
				w.plan(1 << 30)
				w.coveredNodes(t)
				w.runAgents()
			}
		}

		if !w.settle(3*time.Hour) || !w.rollout().Phase.Over() {
			t.Fatalf("the rollout does not end: %+v; %s", w.rollout(), w.last.Waiting)
		}
		if spec := w.specs[w.service.Active]; spec.EveryNode {
			want := slices.Sorted(maps.Keys(place.EveryNode(spec, w.computes())))
			if got := w.coveredNodes(t); !slices.Equal(got, want) || w.service.Count != len(want) {
				t.Fatalf("%+v runs on %v, want %v; %s", w.service, got, want, w.last.Waiting)
			}
		}
	})
}
