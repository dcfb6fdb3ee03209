package place

import "github.com/instarhq/instar/core"

// EveryNode returns the nodes on which a spec with core.Spec.EveryNode must run: those that have its target, meet its
// constraints and take new instances. The value says whether such a target is healthy. Room does not matter.
func EveryNode(spec *core.Spec, targets []Target) map[string]bool {
	req := Request{Driver: spec.Compute.Driver, Target: spec.Compute.Target, Constraints: spec.Constraints}
	nodes := map[string]bool{}
	for i := range targets {
		t := &targets[i]
		if why, _ := req.exclusion(t); why == "" && req.isFor(t) {
			nodes[t.Node] = nodes[t.Node] || t.Healthy
		}
	}
	return nodes
}
