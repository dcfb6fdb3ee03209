package spec

import (
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
)

// A local value may contain placeholders. A reference to it counts as the placeholders in the part that it selects, so
// local.app.count is valid everywhere, also if local.app.env has a secret. The same holds for the inputs of modules,
// and for iterators.

// references returns the references of an expression, and the placeholders that it gets from local values.
func (s *scope) references(expr hcl.Expression) (refs []hcl.Traversal) {
	own := s.of(expr)
	for _, ref := range own.traversals(expr) {
		if !own.isIterator(ref) { // it may have the name of a placeholder
			refs = append(refs, ref)
		}
		refs = append(refs, own.heldBy(ref)...)
	}
	return refs
}

// selectedBy returns the part of a local value with placeholders that a reference selects; false for other references.
func (s *scope) selectedBy(ref hcl.Traversal) (cty.Value, bool) {
	name, _ := attributeOf(ref)
	var v cty.Value
	var diags hcl.Diagnostics
	switch root := ref.RootName(); {
	case s.isIterator(ref):
		v, diags = ref[1:].TraverseRel(s.iterators[root])
	case root == rootLocal && s.holding[name]:
		v, diags = ref[2:].TraverseRel(s.locals[name])
	case root == rootVar && s.holdingInputs[name]:
		v, diags = ref[2:].TraverseRel(s.variables[name])
	default:
		return cty.NilVal, false
	}
	return v, !diags.HasErrors() // the evaluation reports them
}

// isOneHolder reports whether a reference selects a placeholder of a local value, without any other text.
func (s *scope) isOneHolder(ref hcl.Traversal) bool {
	v, ok := s.selectedBy(ref)
	if !ok || v.Type() != cty.String {
		return false
	}
	holders := holdersIn(v, nil)
	return len(holders) == 1 && v.RawEquals(cty.StringVal(holders[0]))
}

// heldBy returns the placeholders in the local value that a reference selects, as references.
func (s *scope) heldBy(ref hcl.Traversal) (held []hcl.Traversal) {
	v, ok := s.selectedBy(ref)
	if !ok || s.meter.exhausted() {
		return nil
	}
	err := s.meter.charge(v)
	if err != nil {
		s.unreported = hcl.Diagnostics{chargeProblem(err, ref.SourceRange())}
		return nil
	}
	holders := holdersIn(v, nil)
	slices.Sort(holders)
	for _, holder := range slices.Compact(holders) {
		steps := strings.Split(holder[len(holderPrefix):len(holder)-1], ".")
		inner := hcl.Traversal{hcl.TraverseRoot{Name: steps[0]}}
		for _, step := range steps[1:] {
			inner = append(inner, hcl.TraverseAttr{Name: step})
		}
		held = append(held, inner)
	}
	return held
}

// holdersIn appends the marked placeholders in the strings and keys of v.
func holdersIn(v cty.Value, found []string) []string {
	v, _ = v.Unmark()
	switch {
	case v.IsNull() || !v.IsKnown():
	case v.Type() == cty.String:
		return append(found, holderPattern.FindAllString(v.AsString(), -1)...)
	case v.CanIterateElements():
		for it := v.ElementIterator(); it.Next(); {
			key, element := it.Element()
			if !v.Type().IsSetType() { // there, the key is the element
				found = holdersIn(key, found)
			}
			found = holdersIn(element, found)
		}
	}
	return found
}

// allowAll returns placeholders that allow all the given references.
func allowAll(refs []hcl.Traversal) *placeholders {
	return &placeholders{ports: namesIn(refs, rootPort), secrets: namesIn(refs, rootSecret)}
}
