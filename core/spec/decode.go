package spec

import (
	"fmt"
	"math/big"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/gocty"

	"github.com/instarhq/instar/core"
)

// fields reads the attributes of one block, records their places in the file, and reports errors. A null value counts
// as missing.
type fields struct {
	*evaluation
	path    []string // of the block
	content *hcl.BodyContent
	body    hcl.Range
	holders *placeholders
}

// read decodes a block's content by a schema and remembers its place.
func (e *evaluation) read(block *hcl.Block, schema *hcl.BodySchema, path ...string) *fields {
	e.places.put(block.DefRange, path...)
	content, diags := block.Body.Content(schema)
	e.add(diags)
	return &fields{evaluation: e, path: path, content: content, body: block.DefRange}
}

// eval evaluates an expression. It warns if the value is sensitive, because a set is stored in plain text.
func (e *evaluation) eval(expr hcl.Expression, holders *placeholders) (cty.Value, hcl.Diagnostics) {
	v, diags := e.scope.eval(expr, holders)
	if v.ContainsMarked() {
		e.addWarning("Sensitive value in plain text",
			"This value comes from a sensitive variable, but it is stored in plain text. Every user who may read the "+
				"service can see it. Use a secret instead.",
			expr.Range())
		v, _ = v.UnmarkDeep()
	}
	return v, diags
}

func (f *fields) value(name string, t cty.Type) (cty.Value, hcl.Range, bool) {
	attr, ok := f.content.Attributes[name]
	if !ok {
		return cty.NilVal, f.body, false
	}
	rng := attr.Expr.Range()
	f.places.put(rng, below(f.path, name)...)
	v, diags := f.eval(attr.Expr, f.holders)
	f.add(diags)
	if diags.HasErrors() || !v.IsWhollyKnown() || v.IsNull() {
		return cty.NilVal, rng, false
	}
	v, err := toType(v, t)
	if err != nil {
		f.add(hcl.Diagnostics{wrongType(name, t, err, attr.Expr)})
		return cty.NilVal, rng, false
	}
	return v, rng, true
}

// text reads a string.
func (f *fields) text(name, fallback string) string {
	v, _, ok := f.value(name, cty.String)
	if !ok {
		return fallback
	}
	return v.AsString()
}

// flag reads a boolean that is false unless it is given.
func (f *fields) flag(name string) bool {
	v, _, ok := f.value(name, cty.Bool)
	return ok && v.True()
}

// integer reads a whole number.
func (f *fields) integer(name string, fallback int64) int64 {
	v, rng, ok := f.value(name, cty.Number)
	if !ok {
		return fallback
	}
	n, accuracy := v.AsBigFloat().Int64()
	if accuracy != big.Exact {
		f.addError("Not a whole number", fmt.Sprintf("%q must be a whole number.", name), rng)
		return fallback
	}
	return n
}

// integers reads a list of whole numbers.
func (f *fields) integers(name string) []int {
	v, rng, ok := f.value(name, cty.List(cty.Number))
	if !ok {
		return nil
	}
	var out []int
	if err := gocty.FromCtyValue(v, &out); err != nil {
		f.addError("Not a whole number", fmt.Sprintf("%q must be a list of whole numbers.", name), rng)
	}
	return out
}

// duration reads a duration. It rejects 0 unless zero is set, because a stored 0 means the default for other
// attributes.
func (f *fields) duration(name string, fallback time.Duration, zero bool) core.Duration {
	v, rng, ok := f.value(name, cty.String)
	if !ok {
		return core.Duration(fallback)
	}
	parsed, err := ParseDuration(v.AsString())
	d := core.Duration(parsed)
	switch {
	case err != nil:
		f.addError("Invalid duration", sentence(err.Error()), rng)
	case d < 0 && zero:
		f.addError("Invalid duration", fmt.Sprintf("%q must not be negative.", name), rng)
	case d <= 0 && !zero && fallback == 0: // the default is decided later, or there is none
		f.addError("Invalid duration", fmt.Sprintf("%q must be greater than 0. You can also leave it out.", name), rng)
	case d <= 0 && !zero:
		f.addError("Invalid duration", fmt.Sprintf("%q must be greater than 0. The default is %s.", name, fallback), rng)
	default:
		return d
	}
	return core.Duration(fallback)
}

// given reports whether an attribute is there, whatever its value.
func (f *fields) given(name string) bool {
	_, ok := f.content.Attributes[name]
	return ok
}

// one returns the only block of a type, or nil, and reports further ones.
func (f *fields) one(typ string) *hcl.Block {
	var first *hcl.Block
	for _, block := range f.content.Blocks.OfType(typ) {
		if first != nil {
			f.addError("Declared twice", fmt.Sprintf("Only one %s block is allowed here. The first is at %s.",
				typ, position(first.DefRange)), block.DefRange)
			continue
		}
		first = block
	}
	return first
}

// require reports a missing attribute or block.
func (f *fields) require(what, advice string) {
	f.addError("Missing "+what, advice, f.body)
}

// each reads the labelled blocks of a type, reporting names that occur twice.
func (f *fields) each(typ string, do func(name string, block *hcl.Block)) {
	seen := map[string]hcl.Range{}
	for _, block := range f.content.Blocks.OfType(typ) {
		name := block.Labels[0]
		if first, twice := seen[name]; twice {
			f.duplicate(typ, name, block.DefRange, first)
			continue
		}
		seen[name] = block.DefRange
		do(name, block)
	}
}

// positive reads a whole number greater than 0.
func (f *fields) positive(name string, fallback int) int {
	n := f.integer(name, int64(fallback))
	if n < 1 {
		f.addError("Out of range", fmt.Sprintf("%q must be at least 1. The default is %d.", name, fallback), f.place(name))
	}
	return int(n)
}

// place returns the position of an attribute's value, or that of the block if the attribute is missing.
func (f *fields) place(name string) hcl.Range {
	if attr, ok := f.content.Attributes[name]; ok {
		return attr.Expr.Range()
	}
	return f.body
}
