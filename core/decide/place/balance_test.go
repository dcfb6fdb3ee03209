package place

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/instarhq/instar/core"
)

// crowd puts instances of services with the given counts on n1, and returns them as movable.
func crowd(l *Ledger, counts ...int) []Movable {
	var all []Movable
	for s, count := range counts {
		for i := range count {
			id, service := fmt.Sprintf("s%d-%d", s, i), fmt.Sprint("s", s)
			l.Set(id, Claim{Key: Key{"n1", "process", "local"}, Service: service, Revision: 1})
			all = append(all, Movable{ID: id, Request: Request{Service: service, Revision: 1, Count: 1, Driver: "process"}})
		}
	}
	return all
}

func nodesOf(l *Ledger) map[string]int {
	on := map[string]int{}
	for _, c := range l.claims {
		on[c.Key.Node]++
	}
	return on
}

func targets(n int) []Target {
	var all []Target
	for i := range n {
		all = append(all, target(fmt.Sprint("n", i+1), "local", 0, 0))
	}
	return all
}

// Four nodes join one that has all 13 instances.
func TestBalanceAfterNodesHaveJoined(t *testing.T) {
	l := NewLedger()
	instances := crowd(l, 3, 3, 3, 2, 1, 1)
	moves := l.Balance(instances, targets(5))
	if len(moves) != 10 {
		t.Errorf("%d instances move, want 10: %v", len(moves), moves)
	}
	for node, n := range nodesOf(l) {
		if n < 2 || n > 3 {
			t.Errorf("%s has %d instances: %v", node, n, nodesOf(l))
		}
	}
	if again := l.Balance(instances, targets(5)); len(again) > 0 {
		t.Errorf("a balanced distribution changes again: %v", again)
	}
}

func TestBalanceLeavesAlone(t *testing.T) {
	drained := targets(3)
	drained[1].Closed, drained[2].Healthy = "draining", false
	sick := targets(2)
	sick[0].Healthy = false
	for name, c := range map[string]struct {
		counts  []int
		targets []Target
		request func(*Movable)
	}{
		"one instance and an empty node":      {[]int{1}, targets(2), nil},
		"nodes that take nothing":             {[]int{4}, drained, nil},
		"a target that is not healthy itself": {[]int{4}, sick, nil},
		"what may be on one node only": {[]int{4}, targets(2), func(m *Movable) {
			m.Constraints = []core.Constraint{{Attribute: "node.name", Operator: core.ConstraintEqual, Values: []string{"n1"}}}
		}},
		"what fits nowhere else": {
			[]int{4}, []Target{target("n1", "local", 1000, 0), target("n2", "local", 100, 0)}, func(m *Movable) {
				m.Resources = core.Resources{CPU: 200}
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := NewLedger()
			instances := crowd(l, c.counts...)
			for i := range instances {
				if c.request != nil {
					c.request(&instances[i])
				}
			}
			if moves := l.Balance(instances, c.targets); len(moves) > 0 {
				t.Errorf("moves %v", moves)
			}
		})
	}
}

// A balanced distribution stays unchanged, whatever the original one was, and no target exceeds its capacity.
func TestBalanceComesToAnEnd(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var all []Target
		for i := range rapid.IntRange(1, 5).Draw(t, "nodes") {
			all = append(all, target(fmt.Sprint("n", i+1), "local", int64(rapid.IntRange(0, 3).Draw(t, "cores"))*1000, 0))
		}
		l := NewLedger()
		cpu := rapid.SliceOfN(rapid.Int64Range(0, 4), 1, 20).Draw(t, "cpu of the services")
		var instances []Movable
		for i := range rapid.IntRange(0, 20).Draw(t, "instances") {
			service := rapid.IntRange(0, len(cpu)-1).Draw(t, "service")
			m := Movable{ID: fmt.Sprint("i", i), Request: web(1, cpu[service]*100, 0)}
			m.Service = fmt.Sprint("s", service)
			on := rapid.SampledFrom(all).Draw(t, "on")
			if c := (&candidate{target: &on, used: new(l.used[on.Key])}); c.shortage(m.Resources).exists() {
				continue
			}
			l.Set(m.ID, Claim{Key: on.Key, Service: m.Service, Revision: 1, Resources: m.Resources})
			instances = append(instances, m)
		}
		for range 3 * len(instances) {
			if len(l.Balance(instances, all)) == 0 {
				return
			}
			for i := range all {
				if limit := all[i].Capacity.CPU; limit > 0 && l.used[all[i].Key].CPU > limit {
					t.Fatalf("%s is over its capacity", all[i].Key)
				}
			}
		}
		if len(instances) > 0 {
			t.Fatal("the moves do not end")
		}
	})
}

// 1,000 services with 20 instances each spread from one node over 200.
func BenchmarkBalance(b *testing.B) {
	for b.Loop() {
		b.StopTimer()
		l := NewLedger()
		counts := make([]int, 1000)
		for i := range counts {
			counts[i] = 20
		}
		instances := crowd(l, counts...)
		b.StartTimer()
		if len(l.Balance(instances, targets(200))) == 0 {
			b.Fatal("nothing moves")
		}
	}
}
