package spec

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/ext/typeexpr"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// maxWork is the budget of one Evaluate: bytes of values that are copied, and bytes of source that loops evaluate. Real
// declarations need far less. Evaluating this much takes a few seconds.
const maxWork = 64 << 20

// maxExponent limits numbers, in binary digits. A number such as 1e999999999 would need a gigabyte in decimal notation.
const maxExponent = 1 << 12

// numberWork is the charge for a number, because formatting one takes as long as copying many bytes.
const numberWork = 64

var (
	errWork     = errors.New("the files take too much work to evaluate, for example because of loops within loops")
	errElements = fmt.Errorf("in a repository, a list or a map can have at most %d elements", maxElements)
	errNumber   = errors.New("a number this large or this small is not supported")
	errInfinite = errors.New("the value is infinite, because of a division by zero")
)

// meter counts the work of an evaluation, and stops it when the budget is spent.
type meter struct {
	left int64
	// deadline ends the evaluation of a repository, which also has the limit maxElements; zero: the files are on this
	// machine.
	deadline time.Time
}

func (m *meter) isStrict() bool { return !m.deadline.IsZero() }

func newMeter(work int64) *meter { return &meter{left: work} }

// charge takes the size of v from the budget.
func (m *meter) charge(v cty.Value) error {
	size, err := m.size(v)
	if err != nil {
		return err
	}
	return m.spend(size)
}

// chargeLoop charges a loop over v. body is the length of its source in bytes.
func (m *meter) chargeLoop(v cty.Value, body int64) error {
	if err := m.charge(v); err != nil {
		return err
	}
	v, _ = v.Unmark()
	if body == 0 || v.IsNull() || !v.IsKnown() || !v.CanIterateElements() {
		return nil
	}
	return m.spend(body * int64(v.LengthInt()))
}

// chargeDefaults charges an upper estimate of the values that the defaults of optional attributes add to v. Nested
// defaults multiply.
func (m *meter) chargeDefaults(v cty.Value, defaults *typeexpr.Defaults) error {
	if !m.isStrict() {
		return nil
	}
	return m.spend(int64(min(countValues(v)*countDefaults(defaults)*numberWork, maxWork)))
}

// countValues returns the number of values in v, with v itself.
func countValues(v cty.Value) (n float64) {
	for range cty.DeepValues(v) {
		n++
	}
	return n
}

// countDefaults returns the greatest number of values that defaults add to one value.
func countDefaults(d *typeexpr.Defaults) (n float64) {
	for _, v := range d.DefaultValues {
		n += countValues(v)
	}
	for name, child := range d.Children {
		times := 1.0
		if v, has := d.DefaultValues[name]; has {
			times = countValues(v)
		}
		n += times * countDefaults(child)
	}
	return n
}

// exhausted reports whether the budget is spent.
func (m *meter) exhausted() bool { return m.left < 0 }

// spend takes n from the budget.
func (m *meter) spend(n int64) error {
	if n > m.left || m.isStrict() && time.Now().After(m.deadline) {
		m.left = -1
		return errWork
	}
	m.left -= n
	return nil
}

// size returns the approximate size of v as JSON. It stops at the budget: values can share parts, so a value that is
// small in memory can be huge as JSON.
func (m *meter) size(v cty.Value) (int64, error) {
	var total int64
	err := m.walk(v, &total)
	return total, err
}

func (m *meter) walk(v cty.Value, total *int64) error {
	v, _ = v.Unmark()
	*total += 8
	if *total > m.left {
		m.left = -1
		return errWork
	}
	if v.IsNull() || !v.IsKnown() {
		return nil
	}
	switch t := v.Type(); {
	case t == cty.String:
		*total += int64(len(v.AsString()))
	case t == cty.Number:
		*total += numberWork
		return checkNumber(v)
	case v.CanIterateElements():
		if m.isStrict() && v.LengthInt() > maxElements {
			return errElements
		}
		for it := v.ElementIterator(); it.Next(); {
			key, element := it.Element()
			if key.Type() == cty.String {
				*total += int64(len(key.AsString()))
			}
			if err := m.walk(element, total); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkNumber(v cty.Value) error {
	f := v.AsBigFloat()
	if f.IsInf() {
		return errInfinite
	}
	if exp := f.MantExp(nil); math.Abs(float64(exp)) > maxExponent {
		return errNumber
	}
	return nil
}

// metered is an expression whose values are charged. If a loop iterates over the value, body is the length of the
// loop's source.
type metered struct {
	hclsyntax.Expression
	meter *meter
	body  int64
}

// Value implements hcl.Expression.
func (e *metered) Value(ctx *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	v, diags := e.Expression.Value(ctx)
	if diags.HasErrors() {
		return v, diags
	}
	if err := e.meter.chargeLoop(v, e.body); err != nil {
		return cty.DynamicVal, append(diags, chargeProblem(err, e.Range()))
	}
	return v, diags
}

func chargeProblem(err error, rng hcl.Range) *hcl.Diagnostic {
	summary := "Too much to evaluate"
	if errors.Is(err, errNumber) || errors.Is(err, errInfinite) {
		summary = "Number out of range"
	}
	return &hcl.Diagnostic{Severity: hcl.DiagError, Summary: summary, Detail: sentence(err.Error()), Subject: rng.Ptr()}
}

// instrument adds the meter to all parts of an expression whose result can be much larger than their source: loops,
// templates, arguments of functions and conversions. It also guards comparisons. It changes the syntax tree, so collect
// references before.
func (m *meter) instrument(expr hcl.Expression) {
	node, ok := expr.(hclsyntax.Node)
	if !ok {
		return
	}
	hclsyntax.VisitAll(node, func(n hclsyntax.Node) hcl.Diagnostics { //nolint:errcheck // it makes none
		if wrapped, ok := n.(*metered); ok {
			n = wrapped.Expression // the walk visits its children next
		}
		switch n := n.(type) {
		case *hclsyntax.ForExpr:
			m.wrap(&n.CollExpr, sourceBytes(n.SrcRange))
			if n.KeyExpr != nil {
				m.wrap(&n.KeyExpr, 0)
			}
		case *hclsyntax.SplatExpr:
			m.wrap(&n.Source, sourceBytes(n.SrcRange))
		case *hclsyntax.TemplateExpr:
			m.wrapAll(n.Parts)
		case *hclsyntax.TemplateJoinExpr:
			m.wrap(&n.Tuple, 0)
		case *hclsyntax.FunctionCallExpr:
			m.wrapAll(n.Args)
		case *hclsyntax.ConditionalExpr:
			m.wrap(&n.TrueResult, 0)
			m.wrap(&n.FalseResult, 0)
		case *hclsyntax.BinaryOpExpr:
			guardComparison(n)
			m.wrap(&n.LHS, 0)
			m.wrap(&n.RHS, 0)
		case *hclsyntax.IndexExpr:
			m.wrap(&n.Key, 0)
		case *hclsyntax.ObjectConsKeyExpr:
			if n.ForceNonLiteral || hcl.ExprAsKeyword(n.Wrapped) == "" {
				m.wrapKey(n)
			}
		}
		return nil
	})
}

// instrumentType adds the meter to the only expressions that a type can contain: the defaults of optional attributes.
func (m *meter) instrumentType(expr hcl.Expression) {
	switch n := expr.(type) {
	case *hclsyntax.FunctionCallExpr:
		if len(n.Args) > 0 {
			m.instrumentType(n.Args[0])
		}
		if len(n.Args) > 1 {
			m.instrument(n.Args[1])
			m.wrap(&n.Args[1], 0)
		}
	case *hclsyntax.ObjectConsExpr:
		for _, item := range n.Items {
			m.instrumentType(item.ValueExpr)
		}
	case *hclsyntax.TupleConsExpr:
		for _, element := range n.Exprs {
			m.instrumentType(element)
		}
	}
}

func (m *meter) wrap(expr *hclsyntax.Expression, body int64) {
	if _, literal := (*expr).(*hclsyntax.LiteralValueExpr); literal && body == 0 && !numeric(*expr) {
		return // a literal is small, and the code for templates needs its type
	}
	*expr = &metered{Expression: *expr, meter: m, body: body}
}

func (m *meter) wrapAll(exprs []hclsyntax.Expression) {
	for i := range exprs {
		m.wrap(&exprs[i], 0)
	}
}

// wrapKey does not wrap a traversal, because HCL needs its type to detect ambiguous keys.
func (m *meter) wrapKey(key *hclsyntax.ObjectConsKeyExpr) {
	if _, traversal := key.Wrapped.(*hclsyntax.ScopeTraversalExpr); !traversal || key.ForceNonLiteral {
		m.wrap(&key.Wrapped, 0)
	}
}

func numeric(expr hclsyntax.Expression) bool {
	lit, ok := expr.(*hclsyntax.LiteralValueExpr)
	return ok && lit.Val.Type() == cty.Number
}

func sourceBytes(rng hcl.Range) int64 { return int64(max(rng.End.Byte-rng.Start.Byte, 1)) }
