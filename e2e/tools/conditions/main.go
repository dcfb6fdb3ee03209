// Command conditions finds conditions that must be read twice: conditions FILE…
//
// It refuses a Boolean expression that mixes && and ||, or has more than three parts. `make lint` gives it the new
// files.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"slices"
)

const mostParts = 3

func main() {
	status := 0
	for _, path := range os.Args[1:] {
		findings, err := check(path)
		if err != nil {
			findings = []string{err.Error()}
		}
		for _, finding := range findings {
			fmt.Fprintln(os.Stderr, finding)
			status = 1
		}
	}
	os.Exit(status)
}

// check returns a line for each refused condition of a file. A generated file has none.
func check(path string) ([]string, error) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, nil, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil || ast.IsGenerated(file) {
		return nil, err
	}

	var findings []string
	var visit func(ast.Node) bool
	visit = func(n ast.Node) bool {
		expression, ok := n.(ast.Expr)
		if !ok {
			return true
		}
		parts, operators := split(expression)
		if len(operators) == 0 {
			return true
		}

		if fault := faultOf(parts, operators); fault != "" {
			findings = append(findings,
				fmt.Sprintf("%s: this condition %s; give a part of it a name", positions.Position(n.Pos()), fault))
		}

		// An argument or a function inside a part is a condition of its own.
		for _, part := range parts {
			ast.Inspect(part, visit)
		}
		return false
	}
	ast.Inspect(file, visit)
	return findings, nil
}

func faultOf(parts []ast.Expr, operators []token.Token) string {
	switch {
	case slices.Contains(operators, token.LAND) && slices.Contains(operators, token.LOR):
		return "mixes && and ||"
	case len(parts) > mostParts:
		return fmt.Sprintf("has %d parts", len(parts))
	}
	return ""
}

// split takes an expression apart at && and ||, also inside of parentheses and negations.
func split(e ast.Expr) (parts []ast.Expr, operators []token.Token) {
	switch e := e.(type) {
	case *ast.ParenExpr:
		return split(e.X)
	case *ast.UnaryExpr:
		if e.Op == token.NOT {
			return split(e.X)
		}
	case *ast.BinaryExpr:
		if e.Op == token.LAND || e.Op == token.LOR {
			left, inLeft := split(e.X)
			right, inRight := split(e.Y)
			return slices.Concat(left, right), slices.Concat(inLeft, []token.Token{e.Op}, inRight)
		}
	}
	return []ast.Expr{e}, nil
}
