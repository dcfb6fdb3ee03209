package spec

import (
	"errors"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
)

// placeholders are the values that are known only when an instance is created. Drivers replace them in strings of the
// compute block and in env, and nodes in configs. Nil means that they are not allowed.
//
// During evaluation, a placeholder has holderMark instead of its opening brace. This distinguishes it from other text
// that looks the same and must reach the instance unchanged.
type placeholders struct {
	ports   []string
	secrets []string // nil: secrets are not allowed
}

// holderMark is a code point that Unicode reserves for internal use in programs.
const holderMark = "\uFDD0"

// PortPlaceholder returns the placeholder that the driver replaces with the number of the port.
func PortPlaceholder(port string) string { return "${port." + port + "}" }

// InstancePlaceholder is the placeholder that the driver replaces with the id of the instance.
const InstancePlaceholder = "${instance.id}"

func (p *placeholders) values(refs []hcl.Traversal) map[string]cty.Value {
	if p == nil {
		return nil
	}
	ports := make(map[string]cty.Value, len(p.ports))
	for _, name := range p.ports {
		ports[name] = cty.StringVal(marked(PortPlaceholder(name)))
	}
	secrets := make(map[string]cty.Value, len(p.secrets))
	for _, name := range p.secrets {
		secrets[name] = cty.StringVal(marked(core.SecretPlaceholder(name)))
	}
	return map[string]cty.Value{
		rootSecret:  cty.ObjectVal(secrets),
		rootService: serviceValues(refs),
		rootPort:    cty.ObjectVal(ports),
		rootInstance: cty.ObjectVal(map[string]cty.Value{
			"id":           cty.StringVal(marked(InstancePlaceholder)),
			"node_address": cty.StringVal(marked("${" + core.NodeAddressValue + "}")),
		}),
	}
}

func marked(placeholder string) string {
	return holderPrefix + strings.TrimPrefix(placeholder, "${")
}

var (
	errHolderChanged = errors.New("the values of port.NAME, instance.id, secret.NAME and service.NAME are known only " +
		"when an instance is created, so functions cannot change them; you can only combine them with other text")
	errHolderDollar = errors.New(
		"a $ directly before port.NAME, instance.id, secret.NAME or service.NAME is not supported")
)

// store converts a plain value to the form for drivers: with placeholders as ${…}, and with literal ${ escaped if the
// driver expands the value.
func (p *placeholders) store(v any, expanded bool) (any, error) {
	var err error
	switch v := v.(type) {
	case string:
		return p.storeText(v, expanded)
	case []any:
		for i := range v {
			v[i], err = p.store(v[i], expanded)
			if err != nil {
				return nil, err
			}
		}
	case map[string]any:
		out := make(map[string]any, len(v))
		for key, element := range v {
			key, err = p.storeText(key, false)
			if err != nil {
				return nil, err
			}
			out[key], err = p.store(element, expanded)
			if err != nil {
				return nil, err
			}
		}
		return out, nil
	}
	return v, nil
}

func (p *placeholders) storeText(text string, expanded bool) (string, error) {
	var out strings.Builder
	for i, part := range strings.Split(text, holderPrefix) {
		if i > 0 {
			name, rest, closed := strings.Cut(part, "}")
			if !closed || !p.has(name) {
				return "", errHolderChanged
			}
			if expanded && strings.HasSuffix(out.String(), "$") {
				return "", errHolderDollar
			}
			out.WriteString("${" + name + "}")
			part = rest
		}
		if expanded {
			part = strings.ReplaceAll(part, "${", "$${")
		}
		out.WriteString(part)
	}
	return out.String(), nil
}

func (p *placeholders) has(name string) bool {
	if secret, ok := strings.CutPrefix(name, rootSecret+"."); ok {
		return slices.Contains(p.secrets, secret)
	}
	if strings.HasPrefix(name, rootService+".") {
		return serviceValuesIn("${"+name+"}") != nil
	}
	port, isPort := strings.CutPrefix(name, rootPort+".")
	return isPort && slices.Contains(p.ports, port) || name == rootInstance+".id" || name == core.NodeAddressValue
}

// readEscapes gives $$${ in an expression the meaning of $${: a literal ${. Declarations use both for values that a
// driver expands.
func readEscapes(expr hcl.Expression) {
	node, ok := expr.(hclsyntax.Node)
	if !ok {
		return
	}
	hclsyntax.VisitAll(node, func(n hclsyntax.Node) hcl.Diagnostics { //nolint:errcheck // it makes none
		if literal, ok := n.(*hclsyntax.LiteralValueExpr); ok && literal.Val.Type() == cty.String &&
			literal.Val.IsKnown() && !literal.Val.IsNull() {
			literal.Val = cty.StringVal(strings.ReplaceAll(literal.Val.AsString(), "$${", "${"))
		}
		return nil
	})
}
