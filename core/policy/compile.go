package policy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/ext"

	"github.com/instarhq/instar/core"
)

// environment returns the CEL environment of conditions, with their variables and types.
var environment = sync.OnceValues(func() (*cel.Env, error) {
	options := []cel.EnvOption{
		cel.DefaultUTCTimeZone(true),
		cel.ParserExpressionSizeLimit(maxText),
		cel.ExpressionNodeLimit(maxNodes),
		cel.ExpressionNestingDepthLimit(maxDepth),
		cel.RegexProgramSizeLimit(1000),
		cel.OptionalTypes(),
		cel.ExtendedValidations(),
		ext.Strings(ext.StringsVersion(4)),
		ext.Sets(),
	}
	// The libraries add their types to CEL's own provider, so ours comes after them.
	options = append(options, func(e *cel.Env) (*cel.Env, error) {
		return cel.CustomTypeProvider(newProvider(e.CELTypeProvider(), known))(e)
	})
	for _, v := range variables {
		options = append(options, cel.Variable(v.name, v.typ))
	}
	return cel.NewEnv(options...)
})

// Fault is a mistake in a policy.
type Fault struct {
	Path []string // "require"; "rule", "allow"; empty: it is about the policy
	// Line and Column are the position in the condition, from 1. 0: the fault is about the whole condition.
	Line, Column int
	Text         string
	// Unknown is a name that does not exist, and Known are the names that do, for suggestions.
	Unknown string
	Known   []string
}

// Check returns the mistakes in a declared policy.
func Check(s *core.PolicySpec) []Fault {
	var found []Fault
	condition := func(attribute, text string) {
		_, faults := compile(text)
		for _, f := range faults {
			f.Path = []string{attribute}
			found = append(found, f)
		}
	}
	if s.Level != core.PolicyObserves && s.Level != core.PolicyWarns && s.Level != core.PolicyDenies {
		found = append(found, Fault{
			Path: []string{"level"}, Text: fmt.Sprintf("%q is not a valid level: use observe, warn or deny", s.Level),
		})
	}
	if s.Applies != "" {
		condition("applies", s.Applies)
	}
	switch {
	case s.Rule != nil && s.Require != "":
		found = append(found, Fault{
			Path: []string{"require"}, Text: "a policy has either require or a rule, not both: declare two policies",
		})
	case s.Rule == nil && s.Require == "":
		found = append(found, Fault{Text: "the policy requires nothing: add require, or a rule"})
	case s.Require != "":
		condition("require", s.Require)
	default:
		if _, err := prepare(s.Rule); err != nil {
			f := Fault{Path: []string{"rule"}, Text: err.Error()}
			if o, is := errors.AsType[*optionError](err); is {
				f.Path, f.Text = append(f.Path, o.path...), o.text
			}
			found = append(found, f)
		}
	}
	return found
}

// condition is a compiled expression.
type condition struct {
	program cel.Program
	quick   cel.Program // the same without counting the cost; nil: the cost must be counted
	// ofChanges is set if it mentions variables that only changes have.
	ofChanges bool
}

// compile parses a condition and checks its types.
func compile(text string) (*condition, []Fault) {
	env, err := environment()
	if err != nil {
		return nil, []Fault{{Text: err.Error()}}
	}
	if strings.TrimSpace(text) == "" {
		return nil, []Fault{{Text: "the condition is empty"}}
	}
	checked, issues := env.Compile(text)
	if issues.Err() != nil {
		return nil, explainErrors(env, text, issues.Errors())
	}
	if name := findShadowed(checked); name != "" {
		return nil, []Fault{
			{Text: fmt.Sprintf("%q is the name of a variable: give the elements of the list another name", name)},
		}
	}
	if t := checked.OutputType(); t != types.BoolType {
		return nil, []Fault{{Text: fmt.Sprintf("the condition must be true or false, and it is %s", formatType(t))}}
	}
	c := &condition{ofChanges: mentions(checked, "previous", "change")}
	c.program, err = env.Program(checked, cel.CostLimit(maxCost), cel.MemoryLimit(maxMemory),
		cel.EvalOptions(cel.OptOptimize))
	if err != nil {
		return nil, []Fault{{Text: err.Error()}}
	}
	if isPlain(checked) {
		c.quick, err = env.Program(checked, cel.EvalOptions(cel.OptOptimize))
		if err != nil {
			return nil, []Fault{{Text: err.Error()}}
		}
	}
	return c, nil
}

// mentions reports whether an expression refers to one of the variables.
func mentions(checked *cel.Ast, names ...string) bool {
	for _, r := range checked.NativeRep().ReferenceMap() {
		if slices.Contains(names, r.Name) {
			return true
		}
	}
	return false
}

// findShadowed returns the variable whose name a loop uses for its elements, or "".
func findShadowed(checked *cel.Ast) (name string) {
	ast.PreOrderVisit(checked.NativeRep().Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		if e.Kind() == ast.ComprehensionKind &&
			slices.ContainsFunc(variables, func(v variable) bool { return v.name == e.AsComprehension().IterVar() }) {
			name = e.AsComprehension().IterVar()
		}
	}))
	return name
}

func formatType(t *types.Type) string {
	if t == nil {
		return "a value of any type"
	}
	return "a value of type " + strings.ReplaceAll(t.String(), typePrefix, "")
}

// Set is a compiled set of policies. Safe for concurrent use.
type Set struct {
	policies []compiled
}

// compiled is one compiled policy.
type compiled struct {
	core.Policy
	applies *condition // nil: it applies to every service
	require *condition // nil: it has a rule
	rule    *rule
	broken  string // why it cannot be evaluated; empty: it can
	// ofChanges is set if the policy applies to changes only, and is skipped for what runs.
	ofChanges bool
}

// Compile compiles policies. One that cannot be compiled counts as broken by every service, and is listed by Broken.
func Compile(policies []core.Policy) *Set {
	s := &Set{policies: make([]compiled, len(policies))}
	conditions := map[string]*condition{}
	for i := range policies {
		s.policies[i] = compilePolicy(&policies[i], conditions)
	}
	slices.SortFunc(s.policies, func(a, b compiled) int { return cmp.Compare(a.Name, b.Name) })
	return s
}

func compilePolicy(p *core.Policy, conditions map[string]*condition) compiled {
	c := compiled{Policy: *p}
	compileOnce := func(what, text string) *condition {
		if known, is := conditions[text]; is {
			return known
		}
		fresh, faults := compile(text)
		if faults != nil {
			c.broken = fmt.Sprintf("%s: %s", what, faults[0].Text)
			return nil
		}
		conditions[text] = fresh
		return fresh
	}
	if p.Spec.Applies != "" {
		c.applies = compileOnce("applies", p.Spec.Applies)
	}
	switch {
	case p.Spec.Rule != nil:
		var err error
		c.rule, err = prepare(p.Spec.Rule)
		if err != nil {
			c.broken = err.Error()
		}
	default:
		c.require = compileOnce("require", p.Spec.Require)
	}
	c.ofChanges = c.applies != nil && c.applies.ofChanges || c.require != nil && c.require.ofChanges ||
		c.rule != nil && c.rule.ofChanges
	return c
}

// Broken returns the policies that cannot be evaluated, by name, with the reason.
func (s *Set) Broken() map[string]string {
	out := map[string]string{}
	for i := range s.policies {
		if p := &s.policies[i]; p.broken != "" {
			out[p.Name] = p.broken
		}
	}
	return out
}
