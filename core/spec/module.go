package spec

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// terraformArguments says what to write instead of the arguments that Terraform's module block has.
var terraformArguments = map[string]string{
	"for_each": ` To call a module for each element, write dynamic "module" { … }.`,
	"count":    ` To call a module several times, write dynamic "module" { … }.`,
	"version":  " A module is a folder, so its version is what the folder contains.",
}

// callModules replaces each module block by the blocks that its folder declares.
func (e *evaluation) callModules(blocks hclsyntax.Blocks) (declared hclsyntax.Blocks) {
	called := map[string]hcl.Range{}
	for _, block := range blocks {
		// The schema reports a wrong number of labels later.
		if block.Type != "module" || len(block.Labels) != 1 {
			declared = append(declared, block)
			continue
		}

		if first, isTwice := called[block.Labels[0]]; isTwice {
			e.duplicate("module", block.Labels[0], block.DefRange(), first)
			continue
		}
		called[block.Labels[0]] = block.DefRange()

		// Reading a folder is charged only once its call is valid, so nothing more is read after an error.
		if !e.isOverLimit() && !e.diags.HasErrors() {
			declared = append(declared, e.callModule(block)...)
		}
	}
	return declared
}

// callModule returns the blocks of a module, with the inputs and overlays of one call.
func (e *evaluation) callModule(call *hclsyntax.Block) hclsyntax.Blocks {
	files, inputs := e.moduleFiles(call), e.inputsOf(call)
	if len(files) == 0 || e.diags.HasErrors() {
		return nil
	}

	// A module sees none of its caller's variables and local values.
	caller := e.namespace
	defer func() { e.namespace = caller }()
	e.namespace = newNamespace(caller.scope.forModule())

	var blocks hclsyntax.Blocks
	origin := originOfCall(call)
	for _, src := range files {
		if e.isOverLimit() || !e.chargeParsing(len(src.data), call.DefRange()) {
			return nil
		}

		file, _ := hclsyntax.ParseConfig(src.data, e.scope.newAlias(src.name, origin), hcl.InitialPos) // it has loaded
		blocks = append(blocks, e.collectFile(file)...)
	}

	e.checkInputs(call, inputs)
	if e.diags.HasErrors() {
		return nil
	}

	e.setInputs(inputs)
	if e.diags.HasErrors() {
		return nil
	}

	e.resolveLocals()
	blocks = e.expand(blocks)
	if i := slices.IndexFunc(blocks, hasType("module")); i >= 0 {
		e.addError("Module in a module", "A module cannot call a module. Call both from your own file.", blocks[i].DefRange())
	}
	if e.diags.HasErrors() {
		return nil
	}

	for _, overlay := range call.Body.Blocks {
		e.overlayService(blocks, overlay)
	}
	return blocks
}

// forModule returns a scope without names that shares the budget of this one.
func (s *scope) forModule() *scope {
	inner := newScope(s.sources)
	inner.meter, inner.functions, inner.byAlias = s.meter, s.functions, s.byAlias
	return inner
}

// inputsOf evaluates the attributes of a call.
func (e *evaluation) inputsOf(call *hclsyntax.Block) map[string]*given {
	inputs := map[string]*given{}
	for _, name := range keysOf(call.Body.Attributes) {
		if name == "source" {
			continue
		}

		// Placeholders are checked where the module uses the value.
		expr := call.Body.Attributes[name].Expr
		value, diags := e.scope.eval(expr, allowAll(e.scope.references(expr)))
		e.add(diags)
		inputs[name] = &given{value: value, what: fmt.Sprintf("the call %q", call.Labels[0]), rng: expr.Range().Ptr()}
	}
	return inputs
}

// checkInputs compares the inputs of a call with the variables of its module.
func (e *evaluation) checkInputs(call *hclsyntax.Block, inputs map[string]*given) {
	module, known := call.Labels[0], keysOf(e.variables)
	for _, name := range keysOf(inputs) {
		attr := call.Body.Attributes[name]
		if v, isKnown := e.variables[name]; isKnown {
			e.add(v.checkDigits(attr.Expr))
			continue
		}

		e.addError("Unknown input", fmt.Sprintf("The module %q has no variable %q. It has %s.%s%s",
			module, name, names(known), suggest(name, known), terraformArguments[name]), attr.NameRange)
	}

	for _, name := range known {
		switch v := e.variables[name]; {
		case name == "source":
			e.addError("Reserved name",
				`A module cannot have a variable "source", because that attribute of a call names the folder.`, v.rng)
		case inputs[name] == nil && v.fallback == cty.NilVal:
			e.addError("Missing input", fmt.Sprintf("The module %q needs a value for %q%s. Add %s = … to this block.",
				module, name, v.purpose(), name), call.DefRange())
		}
	}
}

// setInputs sets the variables of a module. An input stays sensitive, and keeps its placeholders.
func (e *evaluation) setInputs(inputs map[string]*given) {
	for name, input := range inputs {
		if input.value.ContainsMarked() {
			input.value, _ = input.value.UnmarkDeep()
			e.variables[name].sensitive = true
		}
		e.scope.holdingInputs[name] = len(holdersIn(input.value, nil)) > 0
	}
	e.assignVariables(inputs)
}

// overlayService merges a service block of a call into the module's service of that name.
func (e *evaluation) overlayService(blocks hclsyntax.Blocks, overlay *hclsyntax.Block) {
	if overlay.Type != "service" || len(overlay.Labels) != 1 {
		e.addError("Unsupported block", fmt.Sprintf(`A module block can contain only service "NAME" { … }, which changes `+
			`a service of the module. An input needs an equals sign: %s = { … }.`, overlay.Type), overlay.DefRange())
		return
	}

	var known []string
	for _, block := range blocks {
		if block.Type != "service" {
			continue
		}
		if slices.Equal(block.Labels, overlay.Labels) {
			mergeBody("service", block.Body, overlay.Body)
			return
		}
		known = append(known, block.Labels...)
	}

	name := overlay.Labels[0]
	e.addError("Unknown service", fmt.Sprintf("The module declares no service %q. It declares %s.%s",
		name, names(known), suggest(name, known)), overlay.DefRange())
}
