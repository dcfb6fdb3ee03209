package spec

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// traversals returns the references of an expression. It computes the name in secret[local.name] and the like, so that
// this counts as secret.NAME: the placeholders of an expression must be known before it is evaluated.
func (s *scope) traversals(expr hcl.Expression) []hcl.Traversal {
	refs := expr.Variables()
	node, isNative := expr.(hclsyntax.Node)
	if !isNative || !slices.ContainsFunc(refs, isPlaceholder) {
		return refs
	}

	// Variables leaves out the variables of for loops, so free has no reference to one.
	free := map[hcl.Range]bool{}
	for _, ref := range refs {
		free[ref.SourceRange()] = true
	}

	whole := map[hcl.Range]hcl.Traversal{} // by the part before the first bracket
	_ = hclsyntax.VisitAll(node, func(n hclsyntax.Node) hcl.Diagnostics {
		start := startOf(n)
		if start == nil || !isPlaceholder(start) || s.isIterator(start) {
			return nil
		}

		// The walk meets the longest form of a reference first.
		at := start.SourceRange()
		if _, isDone := whole[at]; free[at] && !isDone {
			whole[at] = s.computeSteps(n, free)
		}
		return nil
	})

	for i, ref := range refs {
		if computed, is := whole[ref.SourceRange()]; is {
			refs[i] = computed
		}
	}
	return slices.DeleteFunc(refs, func(ref hcl.Traversal) bool { return ref == nil })
}

// startOf returns the reference with which a chain of attributes and brackets begins, or nil.
func startOf(n hclsyntax.Node) hcl.Traversal {
	switch n := n.(type) {
	case *hclsyntax.ScopeTraversalExpr:
		return n.Traversal
	case *hclsyntax.RelativeTraversalExpr:
		return startOf(n.Source)
	case *hclsyntax.IndexExpr:
		return startOf(n.Collection)
	}
	return nil
}

// computeSteps returns such a chain as one reference, or nil after an error.
func (s *scope) computeSteps(n hclsyntax.Node, free map[hcl.Range]bool) hcl.Traversal {
	switch n := n.(type) {
	case *hclsyntax.ScopeTraversalExpr:
		return n.Traversal

	case *hclsyntax.RelativeTraversalExpr:
		if before := s.computeSteps(n.Source, free); before != nil {
			return slices.Concat(before, n.Traversal)
		}

	case *hclsyntax.IndexExpr:
		before, name := s.computeSteps(n.Collection, free), s.computeName(n.Key, free)

		// An expression can be evaluated only once, so the tree keeps the result.
		n.Key = &hclsyntax.LiteralValueExpr{Val: name, SrcRange: n.Key.Range()}
		if before != nil && name.IsKnown() {
			return slices.Concat(before, hcl.Traversal{hcl.TraverseIndex{Key: name, SrcRange: n.BracketRange}})
		}
	}
	return nil
}

// computeName evaluates what stands in brackets. After an error the name is unknown, and the next eval reports why.
func (s *scope) computeName(key hcl.Expression, free map[hcl.Range]bool) cty.Value {
	refuse := func(detail string) cty.Value {
		s.unreported = append(s.unreported, &hcl.Diagnostic{
			Severity: hcl.DiagError, Summary: "Invalid name", Detail: detail, Subject: key.Range().Ptr(),
		})
		return cty.DynamicVal
	}

	if slices.ContainsFunc(key.Variables(), func(ref hcl.Traversal) bool { return !free[ref.SourceRange()] }) {
		return refuse("The name of a secret, service or port cannot depend on a for loop. Loop over the values " +
			"instead, as in [for url in [service.a.url, service.b.url] : …].")
	}

	name, diags := s.eval(key, nil)
	s.unreported = append(s.unreported, diags...)
	switch {
	case !name.IsWhollyKnown():
		return cty.DynamicVal
	case name.IsMarked():
		return refuse("A name cannot come from a sensitive variable, because every user can see it.")
	case name.IsNull() || name.Type() != cty.String:
		return refuse("The name in brackets must be a string.")
	}
	return name
}
