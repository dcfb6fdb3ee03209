package spec

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
)

// reader evaluates the attributes of a block and converts them to their stored form. A value is unknown if its
// evaluation failed; the error has then been reported.
type reader struct {
	eval  func(name string, expr hcl.Expression) (cty.Value, hcl.Diagnostics)
	store func(name string, plain any) (any, error) // nil: no conversion
}

// DecodeBody decodes the body of a driver's block by the driver's schema. It returns canonical JSON with defaults and
// without null attributes, or nil if there are errors. An attribute that is not in the schema is an error with a
// suggestion.
func DecodeBody(body hcl.Body, schema []core.Attribute, ctx *hcl.EvalContext) (json.RawMessage, hcl.Diagnostics) {
	return decodeBody(body, schema, reader{
		eval: func(_ string, expr hcl.Expression) (cty.Value, hcl.Diagnostics) { return expr.Value(ctx) },
	})
}

func decodeBody(body hcl.Body, schema []core.Attribute, r reader) (json.RawMessage, hcl.Diagnostics) {
	bodySchema := &hcl.BodySchema{}
	for _, a := range schema {
		bodySchema.Attributes = append(bodySchema.Attributes, hcl.AttributeSchema{Name: a.Name})
	}
	content, diags := body.Content(bodySchema)
	out := make(map[string]any, len(schema))
	for _, a := range schema {
		value, moreDiags := decodeAttribute(content, a, body.MissingItemRange(), r)
		diags = append(diags, moreDiags...)
		if value != nil {
			out[a.Name] = value
		}
	}
	if diags.HasErrors() {
		return nil, diags
	}
	return encodeBody(out, body, diags)
}

// decodeAnyBody decodes a body without a schema, with all its attributes.
func decodeAnyBody(body hcl.Body, r reader) (json.RawMessage, hcl.Diagnostics) {
	attributes, diags := body.JustAttributes()
	out := make(map[string]any, len(attributes))
	for _, name := range keysOf(attributes) {
		value, moreDiags := evalPlain(attributes[name].Expr, cty.DynamicPseudoType, name, r)
		diags = append(diags, moreDiags...)
		if value != nil {
			out[name] = value
		}
	}
	if diags.HasErrors() {
		return nil, diags
	}
	return encodeBody(out, body, diags)
}

func encodeBody(out map[string]any, body hcl.Body, diags hcl.Diagnostics) (json.RawMessage, hcl.Diagnostics) {
	encoded, err := encodeJSON(out)
	if err != nil {
		return nil, diags.Append(&hcl.Diagnostic{
			Severity: hcl.DiagError, Summary: "Not representable", Detail: sentence(err.Error()),
			Subject: body.MissingItemRange().Ptr(),
		})
	}
	return encoded, diags
}

func decodeAttribute(content *hcl.BodyContent, a core.Attribute, missing hcl.Range, r reader) (any, hcl.Diagnostics) {
	t, err := typeOf(a)
	if err != nil {
		return nil, brokenSchema(err, missing)
	}
	attr, given := content.Attributes[a.Name]
	if given {
		value, diags := evalPlain(attr.Expr, t, a.Name, r)
		if value != nil || diags.HasErrors() {
			return value, diags
		}
		missing = attr.Expr.Range() // null counts as missing
	}
	if a.Required {
		return nil, hcl.Diagnostics{{
			Severity: hcl.DiagError, Summary: "Missing required argument",
			Detail:  fmt.Sprintf("The argument %q is required: %s", a.Name, a.Doc),
			Subject: missing.Ptr(),
		}}
	}
	value, err := defaultOf(a, t)
	if err != nil {
		return nil, brokenSchema(err, missing)
	}
	return value, nil
}

// evalPlain evaluates an expression and converts its value. It returns nil for null, and after an error.
func evalPlain(expr hcl.Expression, t cty.Type, name string, r reader) (any, hcl.Diagnostics) {
	v, diags := r.eval(name, expr)
	if diags.HasErrors() {
		return nil, diags
	}
	v, _ = v.UnmarkDeep()
	if !v.IsWhollyKnown() || v.IsNull() {
		return nil, diags
	}
	v, err := toType(v, t)
	var plain any
	if err == nil {
		plain, err = plainValue(v)
	}
	if err == nil && r.store != nil {
		plain, err = r.store(name, plain)
	}
	if errors.Is(err, errHolderChanged) || errors.Is(err, errHolderDollar) {
		return nil, diags.Append(&hcl.Diagnostic{
			Severity: hcl.DiagError, Summary: "Value not known yet", Detail: sentence(err.Error()), Subject: expr.Range().Ptr(),
		})
	}
	if err != nil {
		return nil, diags.Append(wrongType(name, t, err, expr))
	}
	return plain, diags
}

func wrongType(name string, t cty.Type, err error, expr hcl.Expression) *hcl.Diagnostic {
	return &hcl.Diagnostic{
		Severity: hcl.DiagError, Summary: "Wrong type of value",
		Detail:  fmt.Sprintf("%q must be %s: %s", name, typeText(t), stop(err.Error())),
		Subject: expr.Range().Ptr(), Context: nil,
	}
}

func brokenSchema(err error, rng hcl.Range) hcl.Diagnostics {
	return hcl.Diagnostics{{
		Severity: hcl.DiagError, Summary: "Broken driver",
		Detail: sentence(err.Error()) +
			" This is an error in the driver; its author can find it with `instar driver verify`.",
		Subject: rng.Ptr(),
	}}
}
