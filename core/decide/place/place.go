package place

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
)

// Target is a compute target that could get instances.
type Target struct {
	Key
	Healthy    bool
	Reason     string            // why it is not healthy
	IsStarting bool              // it is not healthy only because its driver has not answered yet
	Closed     string            // why its node takes no new instances: "draining"; empty: it takes them
	Labels     map[string]string // of the node
	Version    string            // of the driver
	Capacity   core.Resources    // 0: unknown, no limit
}

// Request asks for places for instances of one revision.
type Request struct {
	Service   string
	Revision  int
	Count     int
	Resources core.Resources // of one instance
	Driver    string
	Target    string // a target's name; empty: any target of the driver
	Node      string // empty: any node

	// After are instances that end before these start, so their resources are free.
	After []string

	// Avoid are nodes that get an instance only if no other has room.
	Avoid []string

	// Apart are the nodes of the other members of an ensemble. They get no instance, unless its data is there.
	Apart []string

	// Volumes are data that the instances need, each on one node.
	Volumes []Volume

	Constraints []core.Constraint
	Spread      []core.Spread
}

// Volume is a volume and the node that has its data.
type Volume struct {
	Name, Node string
	// DespiteDrain: the node is closed only by a drain, and takes the instances until the data has moved.
	DespiteDrain bool
}

// Place returns places for as many instances of the request as there is room for. If some have none, why describes the
// shortage of each target. The ledger does not change: the caller calls Set for the places that it uses.
func (l *Ledger) Place(req Request, targets []Target) (places []Key, why string) {
	places, refusal := l.PlaceOrRefuse(req, targets)
	return places, refusal.Text
}

// PlaceOrRefuse is Place for a caller that compares refusals.
func (l *Ledger) PlaceOrRefuse(req Request, targets []Target) (places []Key, refusal Refusal) {
	candidates := l.candidates(&req, targets)
	for len(places) < req.Count {
		best := pickBest(candidates, req.Resources)
		if best == nil {
			return places, refuse(&req, len(places), candidates, targets)
		}
		best.add(req.Resources, 1)
		places = append(places, best.target.Key)
	}
	return places, Refusal{}
}

// candidate is a target with its usage after the places found so far.
type candidate struct {
	target  *Target
	used    *usage
	avoided bool
	// groups count the revision's instances: one for each attribute to spread over, on all nodes with the same value,
	// and the last one on the node itself. Candidates with the same value share a counter.
	groups []*int
}

// add counts instances of the revision at the target. Their number may be negative.
func (c *candidate) add(each core.Resources, instances int) {
	c.used.CPU += int64(instances) * each.CPU
	c.used.Memory += int64(instances) * each.Memory
	c.used.instances += instances
	for _, group := range c.groups {
		*group += instances
	}
}

func (l *Ledger) candidates(req *Request, targets []Target) []*candidate {
	groups := l.groups(req, targets)
	var out []*candidate
	for i := range targets {
		t := &targets[i]
		if !t.Healthy || !req.isFor(t) {
			continue
		}
		if one, _ := req.exclusion(t); one != "" {
			continue
		}
		c := &candidate{target: t, used: new(l.used[t.Key]), avoided: slices.Contains(req.Avoid, t.Node)}
		for _, id := range req.After {
			if claim, known := l.Claim(id); known && claim.Key == t.Key {
				c.used.CPU -= claim.Resources.CPU
				c.used.Memory -= claim.Resources.Memory
				c.used.instances--
			}
		}
		for j := range req.Spread {
			c.groups = append(c.groups, groups[spreadGroup(req, j, t)])
		}
		out = append(out, c)
		c.groups = append(c.groups, groups[groupKey{level: len(req.Spread), value: t.Node}])
	}
	return out
}

// groupKey identifies a set of nodes: those with the same value of the attribute with index level, or one node.
type groupKey struct {
	level int
	has   bool
	value string
}

func spreadGroup(req *Request, level int, t *Target) groupKey {
	value, has := t.attribute(req.Spread[level].Attribute)
	return groupKey{level, has, value}
}

// groups counts the revision's instances on every set of nodes. It includes nodes that take no new instances, else
// instances would collect next to drained nodes.
func (l *Ledger) groups(req *Request, targets []Target) map[groupKey]*int {
	type member struct {
		groupKey
		node string
	}
	size := len(targets) * (1 + len(req.Spread))
	groups, seen := make(map[groupKey]*int, size), make(map[member]bool, size)
	add := func(k groupKey, node string) {
		if groups[k] == nil {
			groups[k] = new(int)
		}
		if !seen[member{k, node}] { // count a node once, even if it has several targets
			seen[member{k, node}] = true
			*groups[k] += l.spread[group{node, req.Service, req.Revision}]
		}
	}
	for i := range targets {
		t := &targets[i]
		for j := range req.Spread {
			add(spreadGroup(req, j, t), t.Node)
		}
		add(groupKey{level: len(req.Spread), value: t.Node}, t.Node)
	}
	return groups
}

// isFor reports whether the request is for the driver, name and node of a target.
func (r *Request) isFor(t *Target) bool {
	return t.Driver == r.Driver && cmp.Or(r.Target, t.Name) == t.Name && cmp.Or(r.Node, t.Node) == t.Node
}

func pickBest(candidates []*candidate, need core.Resources) *candidate {
	var best *candidate
	for _, c := range candidates {
		if (best == nil || c.compare(best, need) < 0) && !c.shortage(need).exists() {
			best = c
		}
	}
	return best
}

func (c *candidate) compare(o *candidate, need core.Resources) int {
	switch {
	case c.avoided && !o.avoided:
		return 1
	case o.avoided && !c.avoided:
		return -1
	}
	for i := range c.groups {
		if d := cmp.Compare(*c.groups[i], *o.groups[i]); d != 0 {
			return d
		}
	}
	if d := cmp.Or(cmp.Compare(o.freeShareAfter(need), c.freeShareAfter(need)),
		cmp.Compare(c.used.instances, o.used.instances)); d != 0 {
		return d
	}
	return cmp.Or(cmp.Compare(c.target.Node, o.target.Node), cmp.Compare(c.target.Name, o.target.Name))
}

// freeShareAfter returns the share of the scarcer resource that is free after one more instance, 0..1.
func (c *candidate) freeShareAfter(need core.Resources) float64 {
	return min(freeShare(c.target.Capacity.CPU, c.used.CPU+need.CPU),
		freeShare(c.target.Capacity.Memory, c.used.Memory+need.Memory))
}

func freeShare(capacity, used int64) float64 {
	if capacity <= 0 {
		return 1
	}
	return float64(capacity-used) / float64(capacity)
}

// shortage returns the resource that is too small for one more instance.
func (c *candidate) shortage(need core.Resources) shortage {
	limit := c.target.Capacity
	switch {
	case need.CPU > 0 && limit.CPU > 0 && c.used.CPU+need.CPU > limit.CPU:
		return shortage{
			resource: "cpu", needed: fmt.Sprint(need.CPU), free: fmt.Sprint(max(0, limit.CPU-c.used.CPU)),
			limit: fmt.Sprint(limit.CPU),
		}
	case need.Memory > 0 && limit.Memory > 0 && c.used.Memory+need.Memory > limit.Memory:
		return shortage{
			resource: "memory", needed: formatMiB(need.Memory), free: formatMiB(max(0, limit.Memory-c.used.Memory)),
			limit: formatMiB(limit.Memory),
		}
	}
	return shortage{}
}

func formatMiB(n int64) string { return fmt.Sprintf("%dMiB", n>>20) }
