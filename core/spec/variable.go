package spec

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/ext/typeexpr"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// variable is a declared variable.
type variable struct {
	name        string
	description string
	typ         cty.Type
	defaults    *typeexpr.Defaults // of optional attributes within typ
	fallback    cty.Value          // cty.NilVal: a value must be given
	sensitive   bool
	validations hcl.Blocks
	rng         hcl.Range
}

// sensitiveMark marks the values of sensitive variables during evaluation, so that diagnostics do not show them.
const sensitiveMark = sensitiveValue("sensitive")

type sensitiveValue string

var variableSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{{Name: "type"}, {Name: "default"}, {Name: "description"}, {Name: "sensitive"}},
	Blocks:     []hcl.BlockHeaderSchema{{Type: "validation"}},
}

var validationSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{{Name: "condition", Required: true}, {Name: "error_message", Required: true}},
}

// declareVariable reads a variable block. Only its validations may contain references.
func declareVariable(block *hcl.Block, m *meter) (*variable, hcl.Diagnostics) {
	content, diags := block.Body.Content(variableSchema)
	v := &variable{name: block.Labels[0], typ: cty.DynamicPseudoType, rng: block.DefRange}
	if !hclIdentifier(v.name) {
		diags = append(diags, &hcl.Diagnostic{
			Severity: hcl.DiagError, Summary: "Invalid name",
			Detail: fmt.Sprintf("%q is not a valid name for a variable. Use letters, digits, _ and -, and begin with a letter.",
				v.name),
			Subject: block.LabelRanges[0].Ptr(),
		})
	}
	v.validations = content.Blocks
	constant := func(name string, t cty.Type) (cty.Value, hcl.Range) {
		attr, ok := content.Attributes[name]
		if !ok {
			return cty.NilVal, hcl.Range{}
		}
		value, moreDiags := constantValue(attr, t, m)
		diags = append(diags, moreDiags...)
		return value, attr.Expr.Range()
	}
	if attr, ok := content.Attributes["type"]; ok {
		m.instrumentType(attr.Expr)
		typ, defaults, moreDiags := typeexpr.TypeConstraintWithDefaults(attr.Expr)
		diags = append(diags, moreDiags...)
		if !moreDiags.HasErrors() {
			v.typ, v.defaults = typ, defaults
		}
	}
	if d, _ := constant("description", cty.String); d != cty.NilVal && !d.IsNull() {
		v.description = d.AsString()
	}
	if d, _ := constant("sensitive", cty.Bool); d != cty.NilVal && !d.IsNull() {
		v.sensitive = d.True()
	}
	if attr, ok := content.Attributes["default"]; ok {
		diags = append(diags, v.checkDigits(attr.Expr)...)
	}
	if d, rng := constant("default", cty.DynamicPseudoType); d != cty.NilVal {
		value, err := v.convert(d, m)
		if err != nil {
			diags = append(diags, v.wrongType(err, rng.Ptr(), "Its default"))
			value = cty.DynamicVal
		}
		v.fallback = value
	}
	return v, diags
}

// constantValue evaluates an attribute without references. It returns NilVal after an error.
func constantValue(attr *hcl.Attribute, t cty.Type, m *meter) (cty.Value, hcl.Diagnostics) {
	m.instrument(attr.Expr)
	v, diags := attr.Expr.Value(&hcl.EvalContext{})
	if diags.HasErrors() {
		return cty.NilVal, diags
	}
	if err := m.charge(v); err != nil {
		return cty.NilVal, append(diags, chargeProblem(err, attr.Expr.Range()))
	}
	if !v.IsWhollyKnown() {
		return cty.NilVal, diags // the expression has a syntax error
	}
	out, err := convertValue(v, t)
	if err != nil {
		return cty.NilVal, append(diags, wrongType(attr.Name, t, conversionError(err), attr.Expr))
	}
	return out, diags
}

// convert converts a value to the type of the variable.
func (v *variable) convert(given cty.Value, m *meter) (cty.Value, error) {
	if v.defaults != nil && !given.IsNull() {
		if err := m.chargeDefaults(given, v.defaults); err != nil {
			return cty.NilVal, err
		}
		given = v.defaults.Apply(given)
	}
	out, err := convertValue(given, v.typ)
	if err != nil {
		return cty.NilVal, conversionError(err)
	}
	return out, nil
}

// checkDigits warns of a number that loses digits if it is used as text, such as the version 1.10.
func (v *variable) checkDigits(expr hcl.Expression) hcl.Diagnostics {
	literal, ok := expr.(*hclsyntax.LiteralValueExpr)
	if !ok {
		return nil
	}
	return v.checkDigitsOf(literal.Val, literal.SrcRange.End.Byte-literal.SrcRange.Start.Byte, literal.SrcRange.Ptr())
}

// checkDigitsOf is checkDigits for a value that was written with so many characters.
func (v *variable) checkDigitsOf(value cty.Value, written int, rng *hcl.Range) hcl.Diagnostics {
	if value.Type() != cty.Number || v.sensitive || (v.typ != cty.String && v.typ != cty.DynamicPseudoType) {
		return nil
	}
	text := value.AsBigFloat().Text('f', -1)
	if len(text) >= written {
		return nil
	}
	return hcl.Diagnostics{{
		Severity: hcl.DiagWarning, Summary: "Number without quotes",
		Detail: fmt.Sprintf("As text, the variable %q is %q. Put the value in quotes to keep all its digits, or "+
			"declare type = number.", v.name, text),
		Subject: rng,
	}}
}

func (v *variable) wrongType(err error, rng *hcl.Range, what string) *hcl.Diagnostic {
	return &hcl.Diagnostic{
		Severity: hcl.DiagError, Summary: "Wrong type of value",
		Detail: fmt.Sprintf("The variable %q must be %s. %s is invalid: %s",
			v.name, typeText(v.typ), what, stop(err.Error())),
		Subject: rng,
	}
}

// validate evaluates the variable's validation blocks.
func (v *variable) validate(s *scope) hcl.Diagnostics {
	var diags hcl.Diagnostics
	for _, block := range v.validations {
		diags = append(diags, v.validateBy(s, block)...)
	}
	return diags
}

func (v *variable) validateBy(s *scope, block *hcl.Block) hcl.Diagnostics {
	content, diags := block.Body.Content(validationSchema)
	if diags.HasErrors() {
		return diags
	}
	condition := content.Attributes["condition"].Expr
	holds, diags := s.eval(condition, nil)
	message, moreDiags := s.eval(content.Attributes["error_message"].Expr, nil)
	diags = append(diags, moreDiags...)
	if diags.HasErrors() || !holds.IsKnown() {
		return diags
	}
	holds, _ = holds.UnmarkDeep()
	answer, err := convert.Convert(holds, cty.Bool)
	if err != nil || answer.IsNull() {
		return append(diags, &hcl.Diagnostic{
			Severity: hcl.DiagError, Summary: "Wrong type of value",
			Detail: "A condition must be true or false.", Subject: condition.Range().Ptr(),
		})
	}
	if answer.False() {
		diags = append(diags, &hcl.Diagnostic{
			Severity: hcl.DiagError, Summary: fmt.Sprintf("Invalid value for variable %q", v.name),
			Detail: sentence(toText(message)), Subject: condition.Range().Ptr(),
		})
	}
	return diags
}
