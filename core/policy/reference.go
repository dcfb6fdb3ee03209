package policy

import (
	"fmt"
	"strings"

	"cel.dev/cel-go/common/types"
)

//go:generate go test -run TestReference . -update

// Reference returns the text of docs/reference/policies-reference.md: the variables of conditions, their types, and the
// built-in rules.
func Reference() string {
	var b strings.Builder
	//nolint:lll // the lines are data
	b.WriteString(`<!-- Made by make generate from core/policy: change it there. -->
# Policies: reference

[Policies](../operation/policies.md) explains how to write, test and apply them. This page lists all variables of conditions, and every built-in rule.

## Variables

A condition in ` + "`applies` and `require`" + ` begins with one of these names.

| name | type | |
|---|---|---|
`)
	for _, v := range variables {
		fmt.Fprintf(&b, "| `%s` | %s | %s |\n", v.name, typeLink(v.typ), v.doc)
	}
	b.WriteString("\n## Types\n")
	for _, k := range sortKinds() {
		fmt.Fprintf(&b, "\n### %s\n\n%s\n\n| field | type | |\n|---|---|---|\n", k.name, k.doc)
		for _, f := range k.fields {
			fmt.Fprintf(&b, "| `%s` | %s | %s |\n", f.name, typeLink(f.typ), f.doc)
		}
	}
	b.WriteString("\n## Built-in rules\n\nA policy has either one of them or `require`.\n")
	for i := range definitions {
		d := &definitions[i]
		fmt.Fprintf(&b, "\n### rule \"%s\"\n\n%s\n", d.name, d.doc)
		if len(d.options) == 0 {
			continue
		}
		b.WriteString("\n| | |\n|---|---|\n")
		for _, o := range d.options {
			must := ""
			if o.required {
				must = "required; "
			}
			fmt.Fprintf(&b, "| `%s` | %s%s |\n", o.name, must, o.doc)
		}
	}
	return b.String()
}

// sortKinds returns the kinds in the order in which a reader meets them, beginning with the variables.
func sortKinds() []*kind {
	var out []*kind
	seen := map[*kind]bool{}
	var visit func(t *types.Type)
	visit = func(t *types.Type) {
		for _, p := range t.Parameters() {
			visit(p)
		}
		k := known[t.TypeName()]
		if k == nil || seen[k] {
			return
		}
		seen[k] = true
		out = append(out, k)
		for _, f := range k.fields {
			visit(f.typ)
		}
	}
	for _, v := range variables {
		visit(v.typ)
	}
	return out
}

func typeLink(t *types.Type) string {
	switch t.Kind() {
	case types.ListKind:
		return "list of " + typeLink(t.Parameters()[0])
	case types.MapKind:
		return "map"
	case types.StructKind:
		name := strings.TrimPrefix(t.TypeName(), typePrefix)
		return fmt.Sprintf("[%s](#%s)", name, name)
	}
	return strings.TrimPrefix(t.TypeName(), "google.protobuf.")
}
