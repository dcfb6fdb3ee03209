package spec

import (
	"errors"
	"regexp"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// A function or an operator sees the name of a placeholder, not its value. So it gets a placeholder only if its result
// is right for every value.

const (
	holderPrefix = "$" + holderMark
	secretPrefix = holderPrefix + rootSecret + "."
	// valueAlphabet has the characters of ports, addresses and ids of instances. A secret can have any character.
	valueAlphabet = "abcdefghijklmnopqrstuvwxyz0123456789.:-[]"
)

var (
	holderPattern = regexp.MustCompile(regexp.QuoteMeta(holderPrefix) + `[^}]*}`)
	// verbPattern has the groups: flags, width and precision; the number of the argument; the letter.
	verbPattern = regexp.MustCompile(`%([^a-zA-Z%\[]*)(?:\[([0-9]+)\])?([a-zA-Z%])`)

	errHolderCompared = errors.New(
		"the values of port.NAME, instance.id, secret.NAME and service.NAME are known only when an instance " +
			"is created, so they cannot be compared; use a variable for the condition")
)

// holderRule reports whether a function gives the right result if args[i] contains a placeholder.
type holderRule func(args []cty.Value, i int) bool

// holderRules has the functions that accept placeholders. All others refuse them.
var holderRules = map[string]holderRule{
	"coalesce": anyArgument, "compact": anyArgument, "concat": anyArgument, "flatten": anyArgument,
	"formatlist": isFormattedAsIs,
	"format":     isFormattedAsIs, "join": anyArgument, "keys": anyArgument, "merge": anyArgument, "reverse": anyArgument,
	"tolist": anyArgument, "tomap": anyArgument, "tostring": anyArgument, "values": anyArgument,
	"chomp": hasNoSecretAtEnds, "trimspace": hasNoSecretAtEnds,
	"element": exceptArgument(1), "lookup": exceptArgument(1), "templatefile": exceptArgument(0),
	"zipmap": exceptArgument(0),
	"slice":  func(_ []cty.Value, i int) bool { return i == 0 },
	"length": func(args []cty.Value, _ int) bool { return args[0].Type() != cty.String },
	// it could need escapes
	"jsonencode": func(args []cty.Value, _ int) bool { return !containsText(args[0], secretPrefix) },
	"split": func(args []cty.Value, i int) bool {
		return i == 1 && isOutsideHolders(toText(args[0]), toText(args[1]))
	},
	"replace": func(args []cty.Value, i int) bool {
		return i == 2 || i == 0 && isOutsideHolders(toText(args[1]), toText(args[0]))
	},
}

func anyArgument([]cty.Value, int) bool { return true }

func exceptArgument(n int) holderRule {
	return func(_ []cty.Value, i int) bool { return i != n }
}

// hasNoSecretAtEnds reports whether trimming white space leaves the values unchanged.
func hasNoSecretAtEnds(args []cty.Value, i int) bool {
	text := strings.TrimSpace(toText(args[i]))
	for _, at := range holderPattern.FindAllStringIndex(text, -1) {
		if (at[0] == 0 || at[1] == len(text)) && strings.HasPrefix(text[at[0]:], secretPrefix) {
			return false
		}
	}
	return true
}

// isOutsideHolders reports whether part can occur neither in the names nor in the values of the placeholders of text.
func isOutsideHolders(part, text string) bool {
	if part == "" || strings.ContainsAny(part, valueAlphabet) || strings.Contains(text, secretPrefix) {
		return false
	}
	return strings.Count(holderPattern.ReplaceAllString(text, "0"), part) == strings.Count(text, part)
}

// isFormattedAsIs reports whether all verbs for args[i] copy it: without a width, a precision or escapes.
func isFormattedAsIs(args []cty.Value, i int) bool {
	n := 0
	for _, verb := range verbPattern.FindAllStringSubmatch(toText(args[0]), -1) {
		options, number, letter := verb[1], verb[2], verb[3]
		if letter == "%" {
			continue
		}
		n++
		if number != "" {
			n, _ = strconv.Atoi(number) // format refuses a number that is too large
		}
		needsNoEscapes := !containsText(args[i], secretPrefix)
		isCopied := letter == "s" || letter == "v" && (needsNoEscapes || args[i].Type() == cty.String) ||
			letter == "q" && needsNoEscapes
		if n == i && (options != "" || !isCopied) {
			return false
		}
	}
	return true
}

// containsText reports whether a string or a key in v contains part.
func containsText(v cty.Value, part string) bool {
	v, _ = v.Unmark()
	switch {
	case v.IsNull() || !v.IsKnown():
		return false
	case v.Type() == cty.String:
		return strings.Contains(v.AsString(), part)
	case !v.CanIterateElements():
		return false
	}
	for it := v.ElementIterator(); it.Next(); {
		key, element := it.Element()
		if containsText(element, part) || key.Type() == cty.String && containsText(key, part) {
			return true
		}
	}
	return false
}

// guardHolders makes each function refuse the placeholders that its rule does not allow.
func guardHolders(functions map[string]function.Function) map[string]function.Function {
	for name, f := range functions {
		isRight := holderRules[name]
		functions[name] = function.New(&function.Spec{
			Params: f.Params(), VarParam: f.VarParam(),
			Type: function.StaticReturnType(cty.DynamicPseudoType), // asking f for the type would charge the meter twice
			Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
				for i, arg := range args {
					if containsText(arg, holderPrefix) && (isRight == nil || !isRight(args, i)) {
						return cty.DynamicVal, function.NewArgError(i, errHolderChanged)
					}
				}
				return f.Call(args)
			},
		})
	}
	return functions
}

// guardComparison makes == and != refuse placeholders, except against null and "": their values are never empty. The
// other operators need numbers or booleans, to which a placeholder does not convert.
func guardComparison(n *hclsyntax.BinaryOpExpr) {
	if n.Op != hclsyntax.OpEqual && n.Op != hclsyntax.OpNotEqual {
		return
	}
	isEmpty := func(v cty.Value) bool { return v.IsNull() || v.Type() == cty.String && toText(v) == "" }
	n.Op = &hclsyntax.Operation{Type: cty.Bool, Impl: guard(n.Op.Impl, func(args []cty.Value) error {
		if isEmpty(args[0]) || isEmpty(args[1]) ||
			!containsText(args[0], holderPrefix) && !containsText(args[1], holderPrefix) {
			return nil
		}
		return errHolderCompared
	})}
}
