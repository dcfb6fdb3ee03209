package spec

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// A dynamic block means what it means in hcl/ext/dynblock. That package does not fit: it evaluates one syntax tree many
// times, which the meter does not allow, and overlays need the blocks as syntax.

// parseWork is the charge for parsing one byte again.
const parseWork = 4

var dynamicSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{{Name: "for_each", Required: true}, {Name: "labels"}, {Name: "iterator"}},
	Blocks:     []hcl.BlockHeaderSchema{{Type: "content"}},
}

// expand replaces the dynamic blocks, at any depth, by the blocks that they make.
func (e *evaluation) expand(blocks hclsyntax.Blocks) (expanded hclsyntax.Blocks) {
	for _, block := range blocks {
		if block.Type == "dynamic" {
			expanded = append(expanded, e.expandDynamic(block)...)
		} else {
			expanded = append(expanded, block)
		}
	}

	for _, block := range expanded {
		block.Body.Blocks = e.expand(block.Body.Blocks)
	}
	return expanded
}

// expandDynamic returns one block for each element of for_each.
func (e *evaluation) expandDynamic(block *hclsyntax.Block) (made hclsyntax.Blocks) {
	if e.isOverLimit() {
		return nil
	}

	name, isValid := e.checkDynamic(block)
	if !isValid {
		return nil
	}

	forEach := block.Body.Attributes["for_each"].Expr
	elements, isValid := e.elementsOf(forEach)
	if !isValid {
		return nil
	}

	rng := block.Range()
	file, _ := splitAlias(rng.Filename)
	text := rng.SliceBytes(e.sources.files[file].Bytes)
	if !e.countBlocks(elements.LengthInt(), forEach.Range()) ||
		!e.chargeParsing(len(text)*elements.LengthInt(), forEach.Range()) {
		return nil
	}

	for key, value := range elements.Elements() {
		inner := e.scope.of(forEach).withIterator(name, key, value)
		origin := fmt.Sprintf("the element %s of the dynamic block at %s", elementName(key, len(made)), position(rng))
		parsed, _ := hclsyntax.ParseConfig(text, inner.newAlias(file, origin), rng.Start) // its file had no error
		body, _ := parsed.Body.(*hclsyntax.Body)

		content, isValid := e.contentOf(body.Blocks[0])
		if !isValid {
			return nil
		}
		made = append(made, content)
	}
	return made
}

// checkDynamic checks the form of a dynamic block, and returns the name of its iterator.
func (e *evaluation) checkDynamic(block *hclsyntax.Block) (iterator string, isValid bool) {
	content, diags := block.Body.Content(dynamicSchema)
	e.add(diags)
	if diags.HasErrors() {
		return "", false
	}

	if len(block.Labels) != 1 || len(content.Blocks) != 1 {
		e.addError("Invalid dynamic block",
			`A dynamic block needs the type of its blocks, as in dynamic "route", and exactly one content block.`,
			block.DefRange())
		return "", false
	}
	if slices.Contains([]string{"variable", "locals", "dynamic"}, block.Labels[0]) {
		e.addError("Invalid dynamic block", fmt.Sprintf("A %s block cannot be dynamic.", block.Labels[0]), block.DefRange())
		return "", false
	}

	attr, isGiven := content.Attributes["iterator"]
	if !isGiven {
		return block.Labels[0], true
	}

	iterator = hcl.ExprAsKeyword(attr.Expr)
	if iterator == "" {
		e.addError("Invalid iterator", "The iterator is a name without quotes: iterator = each.", attr.Expr.Range())
	}
	return iterator, iterator != ""
}

// elementsOf evaluates for_each.
func (e *evaluation) elementsOf(forEach hcl.Expression) (elements cty.Value, isValid bool) {
	// Placeholders are checked where an element is used.
	elements, diags := e.scope.eval(forEach, allowAll(e.scope.references(forEach)))
	e.add(diags)

	switch {
	case !elements.IsWhollyKnown(): // the cause has been reported
	case elements.IsMarked():
		e.addError("Sensitive value in for_each",
			"for_each cannot use a sensitive variable, because its keys become names that every user can see.",
			forEach.Range())
	case elements.IsNull() || !elements.CanIterateElements():
		e.addError("Wrong type of value", `"for_each" must be a list, a set or a map. [] makes no block.`, forEach.Range())
	default:
		return elements, true
	}
	return cty.NilVal, false
}

// contentOf turns the content of a dynamic block into the block of one element.
func (e *evaluation) contentOf(dynamic *hclsyntax.Block) (made *hclsyntax.Block, isValid bool) {
	made = dynamic.Body.Blocks[0]
	made.Type, made.TypeRange = dynamic.Labels[0], dynamic.LabelRanges[0]

	attr, hasLabels := dynamic.Body.Attributes["labels"]
	if !hasLabels {
		return made, true
	}

	labels, diags := e.eval(attr.Expr, nil)
	e.add(diags)
	if !labels.IsWhollyKnown() {
		return nil, false
	}

	labels, err := convertValue(labels, cty.List(cty.String))
	if err != nil || labels.IsNull() || slices.ContainsFunc(labels.AsValueSlice(), cty.Value.IsNull) {
		e.addError("Wrong type of value", `"labels" must be a list of strings, such as [each.key].`, attr.Expr.Range())
		return nil, false
	}

	for _, label := range labels.Elements() {
		made.Labels = append(made.Labels, label.AsString())
		made.LabelRanges = append(made.LabelRanges, attr.Expr.Range())
	}
	return made, true
}

// elementName names an element by its key, or else by its index.
func elementName(key cty.Value, index int) string {
	if key.Type() == cty.String && !key.IsNull() {
		return fmt.Sprintf("%.64q", key.AsString())
	}
	return fmt.Sprint(index)
}

// withIterator returns the scope of one element of a dynamic block.
func (s *scope) withIterator(name string, key, value cty.Value) *scope {
	inner := *s
	inner.iterators = map[string]cty.Value{}
	maps.Copy(inner.iterators, s.iterators)
	inner.iterators[name] = cty.ObjectVal(map[string]cty.Value{"key": key, "value": value})
	return &inner
}

func (s *scope) isIterator(ref hcl.Traversal) bool {
	_, is := s.iterators[ref.RootName()]
	return is
}

// checkIterator says what is wrong with a reference to an iterator; empty: nothing.
func checkIterator(ref hcl.Traversal) string {
	name, isNamed := attributeOf(ref)
	if !isNamed || name == "key" || name == "value" {
		return ""
	}

	root := ref.RootName()
	text := fmt.Sprintf("Here %q is the iterator of a dynamic block, which has only %[1]s.key and %[1]s.value.", root)
	if isPlaceholder(ref) {
		text += fmt.Sprintf(" To use %s.%s, give the iterator another name: iterator = each.", root, name)
	}
	return text
}

// chargeParsing reports whether the budget allows parsing so many bytes again.
func (e *evaluation) chargeParsing(size int, rng hcl.Range) bool {
	if e.scope.meter.spend(int64(size)*parseWork) == nil {
		return true
	}

	e.addError("Too much to evaluate", fmt.Sprintf("Modules and dynamic blocks can expand to at most %s of text, and "+
		"to less if their expressions take much work.", sizeText(e.sources.work/parseWork)), rng)
	return false
}

// countBlocks reports whether the set may have n more blocks.
func (e *evaluation) countBlocks(n int, rng hcl.Range) bool {
	e.blocks += n
	if e.blocks > maxBlocks {
		e.addError("Too many blocks", fmt.Sprintf("A set has at most %d blocks.", maxBlocks), rng)
	}
	return e.blocks <= maxBlocks
}

// isOverLimit reports whether nothing more may be expanded.
func (e *evaluation) isOverLimit() bool {
	return e.blocks > maxBlocks || e.scope.meter.exhausted() || e.tooManyErrors()
}
