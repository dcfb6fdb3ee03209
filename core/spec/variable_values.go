package spec

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// EnvironPrefix begins the names of environment variables that give values to variables.
const EnvironPrefix = "INSTAR_VAR_"

// given is a value for a variable. what names its source.
type given struct {
	value cty.Value
	what  string
	rng   *hcl.Range // nil for the command line and the environment
}

// setVariables sets the values of all declared variables. Later sources take precedence: the default, the environment,
// variable files in their order, the command line.
func (e *evaluation) setVariables(opts Options) {
	values := e.environValues(opts.Environ)
	for _, path := range opts.VarFiles {
		e.fileValues(path, values)
	}
	e.optionValues(opts.Variables, values)
	e.assignVariables(values)
}

// assignVariables converts and validates the values, and takes the defaults of the other variables.
func (e *evaluation) assignVariables(values map[string]*given) {
	for _, name := range keysOf(e.variables) {
		v := e.variables[name]
		e.scope.variables[name] = e.variableValue(v, values[name])
	}
	for _, name := range keysOf(e.variables) {
		if e.scope.variables[name].IsWhollyKnown() {
			e.add(e.variables[name].validate(e.scope))
		}
	}
}

func (e *evaluation) variableValue(v *variable, g *given) cty.Value {
	value := v.fallback
	if g != nil {
		err := e.scope.meter.charge(g.value)
		if err == nil {
			value, err = v.convert(g.value, e.scope.meter)
		}
		if err != nil {
			rng := g.rng
			if rng == nil {
				rng = &v.rng
			}
			e.add(hcl.Diagnostics{v.wrongType(err, rng, "The value from "+g.what)})
			return cty.DynamicVal
		}
	}
	if value == cty.NilVal && e.sources.repository != nil {
		e.addError("Variable without a value", fmt.Sprintf(
			"The variable %q has no default%s. Give it one, or a value in the variables or var_files of the source.",
			v.name, v.purpose()), v.rng)
		return cty.DynamicVal
	}
	if value == cty.NilVal {
		e.addError("Variable without a value", fmt.Sprintf(
			"The variable %q has no default%s. Give it a value with -var %s=…, in a variable file, or in the "+
				"environment as %s%s.",
			v.name, v.purpose(), v.name, EnvironPrefix, v.name), v.rng)
		return cty.DynamicVal
	}
	if v.sensitive {
		value = value.Mark(sensitiveMark)
	}
	return value
}

func (v *variable) purpose() string {
	if v.description == "" {
		return ""
	}
	return " (" + strings.TrimRight(v.description, ". \n") + ")"
}

func (e *evaluation) environValues(environ []string) map[string]*given {
	values := map[string]*given{}
	for _, entry := range environ {
		key, text, ok := strings.Cut(entry, "=")
		name, ours := strings.CutPrefix(key, EnvironPrefix)
		v, declared := e.variables[name]
		if !ok || !ours || !declared {
			continue
		}
		values[name] = e.textValue(v, text, "the environment ("+key+")")
	}
	return values
}

func (e *evaluation) optionValues(options map[string]string, values map[string]*given) {
	what := "-var"
	if e.sources.repository != nil {
		what = "the source"
	}
	for _, name := range keysOf(options) {
		v, declared := e.variables[name]
		if !declared {
			e.add(problem("Unknown variable", fmt.Sprintf("%s gives a value to %q, but no file declares that variable.%s",
				strings.ToUpper(what[:1])+what[1:], name, suggest(name, keysOf(e.variables)))))
			continue
		}
		values[name] = e.textValue(v, options[name], what)
	}
}

// textValue reads a value from the command line or the environment. It is plain text if the type of the variable is
// primitive or not declared, and an HCL expression otherwise.
func (e *evaluation) textValue(v *variable, text, what string) *given {
	if !utf8.ValidString(text) {
		e.add(problem("Not text", fmt.Sprintf("The value of the variable %q from %s is not UTF-8 text.", v.name, what)))
		return &given{value: cty.DynamicVal, what: what}
	}
	switch v.typ {
	case cty.Bool:
		return &given{value: cty.StringVal(strings.ToLower(strings.TrimSpace(text))), what: what} // accept True, as in Python
	case cty.Number:
		return &given{value: cty.StringVal(strings.TrimSpace(text)), what: what}
	case cty.String, cty.DynamicPseudoType:
		return &given{value: cty.StringVal(text), what: what}
	}
	expr, diags := parseExpression([]byte(text), what)
	if !diags.HasErrors() {
		value, moreDiags := constantValue(&hcl.Attribute{Name: v.name, Expr: expr}, cty.DynamicPseudoType, e.scope.meter)
		diags = append(diags, moreDiags...)
		if !diags.HasErrors() {
			return &given{value: value, what: what}
		}
	}
	e.add(problem("Invalid value for variable",
		fmt.Sprintf("The variable %q must be %s; the value from %s cannot be read: %s",
			v.name, typeText(v.typ), what, stop(firstError(diags)))))
	return &given{value: cty.DynamicVal, what: what}
}

// fileValues reads a variable file: NAME = value lines, or a JSON object.
func (e *evaluation) fileValues(path string, values map[string]*given) {
	data, err := readFrom(e.sources.repository, path, MaxFileBytes)
	if err != nil {
		e.add(readProblem(path, err))
		return
	}
	text, diags := sourceText(data, path)
	if diags != nil {
		e.add(diags)
		return
	}
	if len(bytes.TrimSpace(text)) == 0 { // perhaps the output of a command that failed
		e.add(hcl.Diagnostics{
			{Severity: hcl.DiagWarning, Summary: "Empty variable file", Detail: path + " is empty, so it sets no variable."},
		})
	}
	if strings.EqualFold(filepath.Ext(path), ".json") || bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		e.jsonValues(path, text, values)
		return
	}
	// The file is not added to the sources, because Format would print its lines, which may have passwords.
	file, diags := parseText(text, path)
	e.add(unquoted(text, path, diags))
	if diags.HasErrors() {
		return
	}
	attributes, diags := file.Body.JustAttributes()
	e.add(diags)
	for _, name := range keysOf(attributes) {
		attr := attributes[name]
		if !e.expected(name, path, attr.NameRange.Ptr()) {
			continue
		}
		e.add(e.variables[name].checkDigits(attr.Expr))
		value, diags := e.fileValue(attr)
		e.add(diags)
		if diags.HasErrors() {
			value = cty.DynamicVal
		}
		values[name] = &given{value: value, what: path, rng: attr.Expr.Range().Ptr()}
	}
}

// fileValue reads a constant. true, false and null may be in upper case.
func (e *evaluation) fileValue(attr *hcl.Attribute) (cty.Value, hcl.Diagnostics) {
	word := hcl.ExprAsKeyword(attr.Expr)
	switch strings.ToLower(word) {
	case "true":
		return cty.True, nil
	case "false":
		return cty.False, nil
	case "null":
		return cty.NullVal(cty.DynamicPseudoType), nil
	case "":
		return constantValue(attr, cty.DynamicPseudoType, e.scope.meter)
	}
	return cty.NilVal, hcl.Diagnostics{unquotedProblem(attr.Name, attr.Expr.Range())}
}

var bareText = regexp.MustCompile(`^\s*(?:export\s+)?([\w-]+)\s*=\s*[^\s"\[{(<]`)

// unquoted replaces the errors of a variable file by a clearer one if the first is on a line with a text without
// quotes.
func unquoted(text []byte, path string, diags hcl.Diagnostics) hcl.Diagnostics {
	for _, d := range diags {
		if d.Severity != hcl.DiagError || d.Subject == nil {
			continue
		}
		lines := strings.Split(string(text), "\n")
		if n := d.Subject.Start.Line; n <= len(lines) {
			if m := bareText.FindStringSubmatch(lines[n-1]); m != nil {
				return hcl.Diagnostics{unquotedProblem(m[1], *d.Subject)}
			}
		}
		break
	}
	if format := foreign(text); format != "" && diags.HasErrors() {
		return problem("Not a variable file",
			fmt.Sprintf(`%s is %s. A variable file must have lines such as name = "value", or be a JSON object.`, path, format))
	}
	return diags
}

func unquotedProblem(name string, rng hcl.Range) *hcl.Diagnostic {
	return &hcl.Diagnostic{
		Severity: hcl.DiagError, Summary: "Text without quotes",
		Detail: fmt.Sprintf(`In a variable file, text needs quotes: %s = "…"`, name), Subject: rng.Ptr(),
	}
}

func (e *evaluation) jsonValues(path string, data []byte, values map[string]*given) {
	plain, err := parseJSON(data)
	object, ok := plain.(map[string]any)
	if err != nil || !ok {
		if err == nil {
			err = fmt.Errorf("it is not an object")
		}
		place := path
		var syntax *json.SyntaxError
		if errors.As(err, &syntax) {
			place = fmt.Sprintf("%s, line %d", path, 1+bytes.Count(data[:min(int(syntax.Offset), len(data))], []byte("\n")))
		}
		e.add(problem("Cannot read "+filepath.Base(path),
			fmt.Sprintf("%s: a JSON variable file must be an object with values: %s", place, stop(err.Error()))))
		return
	}
	var written map[string]json.RawMessage
	_ = json.Unmarshal(data, &written) // it is valid
	for _, name := range keysOf(object) {
		if !e.expected(name, path, nil) {
			continue
		}
		value, err := valueOf(object[name])
		if err != nil {
			e.add(problem("Invalid value for variable", fmt.Sprintf("%s: %q: %s", path, name, stop(err.Error()))))
			value = cty.DynamicVal
		}
		e.add(e.variables[name].checkDigitsOf(value, len(written[name]), nil))
		values[name] = &given{value: value, what: path}
	}
}

// expected reports whether the variable is declared. If not, it only warns, because several sets may share a variable
// file.
func (e *evaluation) expected(name, path string, rng *hcl.Range) bool {
	if _, ok := e.variables[name]; ok {
		return true
	}
	e.add(hcl.Diagnostics{{
		Severity: hcl.DiagWarning, Summary: "Unused value",
		Detail: fmt.Sprintf("%s gives a value to %q, but no file declares that variable.%s",
			path, name, suggest(name, keysOf(e.variables))),
		Subject: rng,
	}})
	return false
}

func firstError(diags hcl.Diagnostics) string {
	for _, d := range diags {
		if d.Severity == hcl.DiagError {
			return d.Summary + ": " + d.Detail
		}
	}
	return ""
}

func hclIdentifier(name string) bool { return hclsyntax.ValidIdentifier(name) }
