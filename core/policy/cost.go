package policy

import (
	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
)

// Limits of a condition.
const (
	maxText   = 8 << 10 // bytes
	maxCost   = 1e6     // of one evaluation: some tens of milliseconds
	maxMemory = 1e6     // elements and bytes at a time
	maxNodes  = 2000    // of the syntax tree
	maxDepth  = 100
)

// Counting the cost of a condition doubles the time of its evaluation. Most conditions cannot cost much, because they
// are small and have no nested loops. These are evaluated without counting, if the lists of the service are short.
const (
	maxPlainNodes    = 100
	maxPlainElements = 500
)

// isPlain reports whether the cost of a condition grows at most linearly with the lists of a service.
func isPlain(checked *cel.Ast) bool {
	p := plainCheck{types: checked.NativeRep()}
	return p.isCheap(checked.NativeRep().Expr(), false) && p.nodes <= maxPlainNodes
}

// plainCheck goes through the syntax tree of a condition for isPlain.
type plainCheck struct {
	types *ast.AST
	nodes int
}

// cheapFunctions are the functions and operators whose time is constant, or grows with the shorter operand only.
var cheapFunctions = map[string]bool{
	operators.LogicalAnd: true, operators.LogicalOr: true, operators.LogicalNot: true, operators.Conditional: true,
	operators.NotStrictlyFalse: true,
	operators.Less:             true, operators.LessEquals: true, operators.Greater: true, operators.GreaterEquals: true,
	"startsWith": true, "endsWith": true,
}

func (p *plainCheck) isCheap(e ast.Expr, inLoop bool) bool {
	p.nodes++
	switch e.Kind() {
	case ast.LiteralKind, ast.IdentKind:
		return true
	case ast.SelectKind:
		return p.isCheap(e.AsSelect().Operand(), inLoop)
	case ast.ListKind:
		return !inLoop && p.areCheap(e.AsList().Elements(), inLoop)
	case ast.CallKind:
		return p.isCheapCall(e.AsCall(), inLoop)
	case ast.ComprehensionKind:
		c := e.AsComprehension()
		return !inLoop && isPath(c.IterRange()) && c.AccuInit().Kind() == ast.LiteralKind &&
			p.areCheap([]ast.Expr{c.LoopCondition(), c.LoopStep(), c.Result()}, true)
	}
	return false
}

func (p *plainCheck) areCheap(exprs []ast.Expr, inLoop bool) bool {
	for _, e := range exprs {
		if !p.isCheap(e, inLoop) {
			return false
		}
	}
	return true
}

func (p *plainCheck) isCheapCall(c ast.CallExpr, inLoop bool) bool {
	args := c.Args()
	if c.IsMemberFunction() {
		args = append([]ast.Expr{c.Target()}, args...)
	}
	switch name := c.FunctionName(); {
	case cheapFunctions[name]:
	case name == operators.Equals || name == operators.NotEquals:
		if !p.isSimple(args[0]) && !p.isSimple(args[1]) {
			return false
		}
	case name == operators.In || name == "size" || name == "contains":
		if inLoop {
			return false
		}
	default:
		return false
	}
	return p.areCheap(args, inLoop)
}

// isSimple reports whether a value is neither a list, a map nor an object, so that it can be compared in one step.
func (p *plainCheck) isSimple(e ast.Expr) bool {
	switch p.types.GetType(e.ID()).Kind() {
	case types.BoolKind, types.IntKind, types.DoubleKind, types.StringKind, types.DurationKind, types.TimestampKind,
		types.NullTypeKind:
		return true
	}
	return false
}

// isPath reports whether an expression is a variable, or a field of one.
func isPath(e ast.Expr) bool {
	for e.Kind() == ast.SelectKind {
		e = e.AsSelect().Operand()
	}
	return e.Kind() == ast.IdentKind
}

// countElements returns the length of all lists that a condition can go through.
func (i *input) countElements() int {
	n := len(i.Nodes) + len(i.service.Differences)
	for _, s := range []*State{&i.service.Declared, i.service.Previous} {
		if s != nil {
			n += len(s.Spec.Env) + len(s.Spec.Ports) + len(s.Spec.Mounts) + len(s.Spec.Health) + len(s.Spec.Routes) +
				len(s.Spec.Constraints)
			n += len(s.Spec.Volumes) + len(s.Spec.Secrets) + len(s.Spec.Tasks) + len(s.Spec.Calls)
			for j := range s.Spec.Routes {
				f := filtersOf(&s.Spec.Routes[j])
				n += len(f.Allow) + len(f.Redirects) + len(f.RequestHeaders) + len(f.ResponseHeaders)
			}
		}
	}
	return n
}
