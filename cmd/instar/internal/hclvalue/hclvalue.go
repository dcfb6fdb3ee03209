// Package hclvalue writes values as HCL that can be read again.
package hclvalue

import (
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"
)

// Tokens is hclwrite.TokensForValue, but it quotes the key "for". Without quotes, that word begins a loop.
func Tokens(value cty.Value) hclwrite.Tokens {
	tokens := hclwrite.TokensForValue(value)
	for _, token := range tokens {
		if token.Type == hclsyntax.TokenIdent && string(token.Bytes) == "for" {
			token.Bytes = []byte(`"for"`)
		}
	}
	return tokens
}
