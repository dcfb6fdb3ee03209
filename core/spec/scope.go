package spec

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// scope has the variables, local values and functions for expressions. Relative paths in functions depend on the file
// with the expression, so each directory has its own functions.
type scope struct {
	sources   *Sources
	meter     *meter
	variables map[string]cty.Value
	locals    map[string]cty.Value
	functions map[string]map[string]function.Function // by directory
	iterators map[string]cty.Value                    // of the dynamic blocks around the expression
	byAlias   map[string]*scope                       // all scopes of modules and dynamic blocks
	// holding has the local values that may contain placeholders, and holdingInputs such variables.
	holding, holdingInputs map[string]bool
	// unreported has the errors of the search for placeholders. The next eval reports them.
	unreported hcl.Diagnostics
}

func newScope(sources *Sources) *scope {
	return &scope{
		sources:       sources,
		meter:         sources.newMeter(),
		variables:     map[string]cty.Value{},
		locals:        map[string]cty.Value{},
		byAlias:       map[string]*scope{},
		holdingInputs: map[string]bool{},
		holding:       map[string]bool{},
		functions:     map[string]map[string]function.Function{},
	}
}

// names of the roots that an expression may refer to.
const (
	rootVar      = "var"
	rootLocal    = "local"
	rootPort     = "port"
	rootInstance = "instance"
	rootSecret   = "secret"
	rootService  = "service"
)

// eval evaluates an expression. It can do so only once, because it changes the syntax tree to measure the work.
func (s *scope) eval(expr hcl.Expression, holders *placeholders) (cty.Value, hcl.Diagnostics) {
	if own := s.of(expr); own != s {
		return own.eval(expr, holders)
	}
	refs := s.traversals(expr)
	if diags := s.checkReferences(refs, holders); diags.HasErrors() {
		return cty.DynamicVal, diags
	}
	if s.meter.exhausted() {
		return cty.DynamicVal, nil // the error has been reported
	}
	s.meter.instrument(expr)
	values := map[string]cty.Value{rootVar: cty.ObjectVal(s.variables), rootLocal: cty.ObjectVal(s.locals)}
	for name, v := range holders.values(refs) {
		values[name] = v
	}
	maps.Copy(values, s.iterators)
	ctx := &hcl.EvalContext{Variables: values, Functions: s.functionsOf(expr.Range().Filename)}
	v, diags := expr.Value(ctx)
	if diags.HasErrors() {
		return cty.DynamicVal, diags
	}
	if err := s.meter.charge(v); err != nil {
		return cty.DynamicVal, append(diags, chargeProblem(err, expr.Range()))
	}
	return v, diags
}

func (s *scope) functionsOf(filename string) map[string]function.Function {
	dir := s.sources.Dir(filename)
	if f, ok := s.functions[dir]; ok {
		return f
	}
	f := functionsIn(directory{s.sources.repository, dir}, s.meter)
	s.functions[dir] = f
	return f
}

// checkReferences reports invalid references, with better messages than those of HCL.
func (s *scope) checkReferences(refs []hcl.Traversal, holders *placeholders) hcl.Diagnostics {
	var diags hcl.Diagnostics
	for _, ref := range refs {
		var text string
		if s.isIterator(ref) {
			text = checkIterator(ref)
		} else {
			text = s.checkReference(ref, holders)
		}
		if text == "" {
			text = s.checkHeld(ref, holders)
		}
		if text != "" {
			diags = append(diags, &hcl.Diagnostic{
				Severity: hcl.DiagError, Summary: "Unknown reference", Detail: text, Subject: ref.SourceRange().Ptr(),
			})
		}
	}
	diags, s.unreported = append(diags, s.unreported...), nil
	return diags
}

// checkHeld says which placeholder in a local value is not allowed here; empty: none.
func (s *scope) checkHeld(ref hcl.Traversal, holders *placeholders) string {
	for _, held := range s.heldBy(ref) {
		text := s.checkReference(held, holders)
		if text != "" {
			name, _ := attributeOf(held)
			return fmt.Sprintf("This value contains %s.%s. %s", held.RootName(), name, text)
		}
	}
	return ""
}

func (s *scope) checkReference(ref hcl.Traversal, holders *placeholders) string {
	root := ref.RootName()
	name, named := attributeOf(ref)
	switch root {
	case rootVar:
		return checkMember("variable", root, name, named, keysOf(s.variables), `Declare it with variable %q {}.`)
	case rootLocal:
		return checkMember("local value", root, name, named, keysOf(s.locals), `Define it in a locals block.`)
	case rootSecret:
		if holders == nil || holders.secrets == nil {
			return `A secret can be used only in env, in the data of a config, and as a file with mount "secret". ` +
				`Elsewhere, for example in the arguments of a program, other users could see it.`
		}
		if !named {
			return `"secret" is not a value by itself: write secret.NAME.`
		}
		return ""
	case "module":
		return "A module has no outputs. Name its services directly, as in service.NAME.address."
	case rootService:
		return checkServiceReference(ref, holders)
	case rootPort, rootInstance:
		if holders == nil {
			return fmt.Sprintf("%q is known only when an instance is created, so it can be used only in the compute "+
				"block, in env and in the data of a config.", root)
		}
		if root == rootInstance {
			return checkMember("attribute of instance", root, name, named, []string{"id", "node_address"}, "")
		}
		return checkMember("port", root, name, named, holders.ports, `Declare it in the service with port %q {}.`)
	}
	return fmt.Sprintf(
		`%q is not defined. Write var.NAME, local.NAME or, in a service, port.NAME. For a text, use quotes: %q.`, root, root)
}

func checkMember(what, root, name string, named bool, known []string, advice string) string {
	if !named {
		return fmt.Sprintf("%q is not a value by itself: write %s.NAME.", root, root)
	}
	if slices.Contains(known, name) {
		return ""
	}
	text := fmt.Sprintf("No %s named %q.", what, name)
	if hint := suggest(name, known); hint != "" {
		return text + hint
	}
	if advice == "" {
		return text
	}
	if slices.Contains([]byte(advice), '%') {
		advice = fmt.Sprintf(advice, name)
	}
	return text + " " + advice
}

func attributeOf(ref hcl.Traversal) (string, bool) {
	if len(ref) < 2 {
		return "", false
	}
	switch step := ref[1].(type) {
	case hcl.TraverseAttr:
		return step.Name, true
	case hcl.TraverseIndex:
		if step.Key.Type() == cty.String && step.Key.IsKnown() && !step.Key.IsNull() {
			return step.Key.AsString(), true
		}
	}
	return "", false
}

// absolute resolves a path relative to the directory of the file that names it.
func (s *scope) absolute(path, filename string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(s.sources.Dir(filename), path)
}
