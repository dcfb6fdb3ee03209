package place

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

const labelPrefix = "node.labels."

// attribute returns a target's value of an attribute; ok is false if it has none.
func (t *Target) attribute(name string) (value string, ok bool) {
	switch name {
	case "node.name":
		return t.Node, true
	case "target.name":
		return t.Name, true
	case "driver.version":
		return t.Version, t.Version != ""
	}
	if label, is := strings.CutPrefix(name, labelPrefix); is {
		value, ok = t.Labels[label]
	}
	return value, ok
}

// violation describes how a target violates a constraint, for one and for several targets: "lacks rack=a", "lack
// rack=a". Both are empty if it does not.
func violation(c *core.Constraint, t *Target) (one, several string) {
	value, has := t.attribute(c.Attribute)
	name, listed := strings.TrimPrefix(c.Attribute, labelPrefix), has && slices.Contains(c.Values, value)
	values := strings.Join(c.Values, " or ")
	switch c.Operator {
	case core.ConstraintEqual, core.ConstraintIn:
		if !listed {
			return "lacks " + name + "=" + values, "lack " + name + "=" + values
		}
	case core.ConstraintNotEqual, core.ConstraintNotIn:
		if listed {
			return "has " + name + "=" + value, "have " + name + "=" + value
		}
	case core.ConstraintExists:
		if !has {
			return "lacks " + name, "lack " + name
		}
	case core.ConstraintNotExists:
		if has {
			return "has " + name, "have " + name
		}
	}
	return "", ""
}

// Violation describes the first constraint that a target violates: "lacks rack=a"; empty if it meets all.
func (t *Target) Violation(constraints []core.Constraint) string {
	one, _ := t.violations(constraints)
	return one
}

// violations is Violation for one target, and for several.
func (t *Target) violations(constraints []core.Constraint) (one, several string) {
	for i := range constraints {
		one, several = violation(&constraints[i], t)
		if one != "" {
			return one, several
		}
	}

	// A machine of a pool can end at any time, so only a service that asks for it runs there.
	if pool := t.Labels[core.LabelPool]; pool != "" && !slices.Contains(core.PoolsOf(constraints), pool) {
		return "is in the pool " + pool, "are in the pool " + pool
	}
	return "", ""
}

// exclusion returns the reason why a target must not get instances of the request, even if it has room; empty if it
// may.
func (r *Request) exclusion(t *Target) (one, several string) {
	one, several = t.violations(r.Constraints) // first, because it would not help to bring the volumes to such a node
	if one != "" {
		return one, several
	}
	for _, v := range r.Volumes {
		if v.Node != t.Node {
			return "lacks the volume " + v.Name + ", which is on " + v.Node, "lack the volume " + v.Name +
				", which is on " + v.Node
		}
	}
	if len(r.Volumes) == 0 && slices.Contains(r.Apart, t.Node) {
		return "has another member of its ensemble", "have other members of its ensemble"
	}
	if t.Closed != "" && (len(r.Volumes) == 0 || !r.Volumes[0].DespiteDrain) { // all volumes are on this node
		return "is " + t.Closed, "are " + t.Closed
	}
	return "", ""
}
