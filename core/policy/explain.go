package policy

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/interpreter"
)

// The messages of CEL are written for people who know its implementation. This file translates them for the authors of
// policies.

var (
	undefinedField  = regexp.MustCompile(`^undefined field '(.*)'$`)
	undeclaredName  = regexp.MustCompile(`^undeclared reference to '([^']*)'`)
	noOverload      = regexp.MustCompile(`^found no matching overload for '(.*)' applied to '(.*)'$`)
	unexpectedInput = regexp.MustCompile(`^Syntax error: (?:mismatched|extraneous|no viable alternative at) input '(.*?)'`)
	unknownToken    = regexp.MustCompile(`^Syntax error: token recognition error at: '(.*)'$`)
)

// celWords translates operators and functions of other languages to those of CEL.
var celWords = map[string]string{
	"=": "==", "and": "&&", "AND": "&&", "or": "||", "OR": "||", "not": "!", "NOT": "!", "&": "&&", "|": "||",
	"===": "==", "<>": "!=", "is": "==",
	"len": "size", "length": "size", "count": "size", "regex": "matches", "regexp": "matches", "defined": "has",
	"exists": "has",
}

// plainTexts replaces unclear messages of CEL.
var plainTexts = map[string]string{
	"invalid matches argument":   "it is not a valid regular expression",
	"invalid duration argument":  "it is not a duration of hours, minutes and seconds, as in duration('720h')",
	"invalid timestamp argument": "it is not a time, as in timestamp('2026-12-19T18:00:00Z')",
}

// commonFunctions are suggested for unknown names.
var commonFunctions = []string{"contains", "duration", "endsWith", "has", "matches", "size", "startsWith", "timestamp"}

// explainErrors returns the mistakes that CEL has found in a condition, without repetitions.
func explainErrors(env *cel.Env, text string, errs []*common.Error) []Fault {
	parsed, _ := env.Parse(text)
	out := make([]Fault, 0, len(errs))
	for _, e := range errs {
		f := Fault{Line: max(e.Location.Line(), 0), Column: max(e.Location.Column()+1, 0), Text: e.Message}
		f.explain(e, parsed)
		f.moveToName(text)
		if !slices.ContainsFunc(out, func(o Fault) bool {
			return o.Line == f.Line && (o.Column == f.Column || strings.HasPrefix(e.Message, "Syntax"))
		}) {
			out = append(out, f)
		}
	}
	return out
}

// moveToName moves the position from the bracket after a function to the name of the function.
func (f *Fault) moveToName(text string) {
	lines := strings.Split(text, "\n")
	if f.Line < 1 || f.Line > len(lines) {
		return
	}
	line := []rune(lines[f.Line-1])
	if f.Column < 1 || f.Column > len(line) || line[f.Column-1] != '(' {
		return
	}
	for f.Column > 1 && (unicode.IsLetter(line[f.Column-2]) || unicode.IsDigit(line[f.Column-2])) {
		f.Column--
	}
}

// explain replaces the message of CEL, and adds suggestions.
func (f *Fault) explain(e *common.Error, parsed *cel.Ast) {
	if m := undefinedField.FindStringSubmatch(e.Message); m != nil {
		f.Text, f.Unknown, f.Known = fmt.Sprintf("unknown field %q", m[1]), m[1], allFieldNames()
		f.Column++ // CEL gives the position of the dot
		if k := findOperand(parsed, e.ExprID); k != nil {
			f.Text, f.Known = fmt.Sprintf("a value of type %s has no field %q", k.name, m[1]), k.fieldNames()
		}
		return
	}
	if m := undeclaredName.FindStringSubmatch(e.Message); m != nil {
		f.Text, f.Unknown = fmt.Sprintf("no variable or function named %q", m[1]), m[1]
		for _, v := range variables {
			f.Known = append(f.Known, v.name)
		}
		f.Known = append(f.Known, commonFunctions...)
		if operator, is := celWords[m[1]]; is {
			f.Text, f.Unknown = fmt.Sprintf("%q is written %s here", m[1], operator), ""
		}
		return
	}
	if m := noOverload.FindStringSubmatch(e.Message); m != nil {
		f.Text = explainOperands(strings.Trim(m[1], "_@"), strings.ReplaceAll(m[2], typePrefix, ""))
		return
	}
	if m := unexpectedInput.FindStringSubmatch(e.Message); m != nil {
		word := strings.TrimSpace(m[1])
		if fields := strings.Fields(word); len(fields) > 0 {
			word = fields[len(fields)-1]
		}
		f.Text = fmt.Sprintf("%q is not expected here", word)
		if operator, is := celWords[word]; is {
			f.Text = fmt.Sprintf("%q is written %s here", word, operator)
		}
		if word == "<EOF>" {
			f.Text = "the condition is not complete: something is missing at its end"
		}
		return
	}
	if m := unknownToken.FindStringSubmatch(e.Message); m != nil {
		f.Text = fmt.Sprintf("%s cannot be read", m[1])
		if operator, is := celWords[strings.TrimSpace(m[1])]; is {
			f.Text = fmt.Sprintf("%q is written %s here", strings.TrimSpace(m[1]), operator)
		} else if strings.HasPrefix(m[1], "'") || strings.HasPrefix(m[1], `"`) {
			f.Text = "a text has no end: its second quote is missing"
		}
		return
	}
	if plain, is := plainTexts[e.Message]; is {
		f.Text = plain
		return
	}
	if strings.HasPrefix(e.Message, "type 'list(") {
		f.Text = "a list has no fields: look at its elements, as in service.env.exists(e, e.name == 'MODE')"
		return
	}
	f.Text = strings.ReplaceAll(strings.TrimPrefix(e.Message, "Syntax error: "), typePrefix, "")
}

// explainOperands explains that an operator or a function does not accept its operands. These are written as "(int,
// string)", or as "string.(int)" for a method.
func explainOperands(name, operands string) string {
	of, given, _ := strings.Cut(strings.TrimSuffix(operands, ")"), "(")
	given = strings.ReplaceAll(given, ", ", " and ")
	switch {
	case strings.HasPrefix(name, "?"):
		return "both results of ? and : have to be of one type"
	case of != "":
		return fmt.Sprintf("%q of a %s does not accept %s", name, strings.TrimSuffix(of, "."), cmp.Or(given, "nothing"))
	}
	return fmt.Sprintf("%q does not accept %s", name, cmp.Or(given, "nothing"))
}

func (k *kind) fieldNames() []string {
	names := make([]string, len(k.fields))
	for i := range k.fields {
		names[i] = k.fields[i].name
	}
	return names
}

func allFieldNames() []string {
	names := map[string]bool{}
	for _, k := range known {
		for i := range k.fields {
			names[k.fields[i].name] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// findOperand returns the type of the object whose field an expression reads; nil: it is not known. It works on
// expressions whose types could not be checked.
func findOperand(parsed *cel.Ast, id int64) *kind {
	if parsed == nil {
		return nil
	}
	scope := map[string]*types.Type{}
	for _, v := range variables {
		scope[v.name] = v.typ
	}
	var found *kind
	ast.PreOrderVisit(parsed.NativeRep().Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		switch e.Kind() {
		case ast.ComprehensionKind:
			c := e.AsComprehension()
			if t := typeOf(c.IterRange(), scope); t != nil && t.Kind() == types.ListKind {
				scope[c.IterVar()] = t.Parameters()[0]
			}
		case ast.SelectKind:
			if e.ID() == id {
				if t := typeOf(e.AsSelect().Operand(), scope); t != nil {
					found = known[t.TypeName()]
				}
			}
		}
	}))
	return found
}

// typeOf returns the type of a variable or of its field, and nil for all other expressions.
func typeOf(e ast.Expr, scope map[string]*types.Type) *types.Type {
	switch e.Kind() {
	case ast.IdentKind:
		return scope[e.AsIdent()]
	case ast.SelectKind:
		t := typeOf(e.AsSelect().Operand(), scope)
		if t == nil || known[t.TypeName()] == nil {
			return nil
		}
		k := known[t.TypeName()]
		if i, is := k.index[e.AsSelect().FieldName()]; is {
			return k.fields[i].typ
		}
	}
	return nil
}

// explainFailure explains why the evaluation of a condition has failed.
func explainFailure(err error) error {
	var cancelled interpreter.EvalCancelledError
	if errors.As(err, &cancelled) {
		return errors.New("it takes too long or too much memory: use shorter lists, or several policies")
	}
	if key, is := strings.CutPrefix(err.Error(), "no such key: "); is {
		return fmt.Errorf("%q is not given: test it with has(…) before, or write .?%s.orValue(…)", key, key)
	}
	return err
}
