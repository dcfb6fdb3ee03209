// Command conditions finds statements that must be read twice: conditions [-assignments] FILE…
//
// It refuses a Boolean expression that mixes && and ||, or has more than three parts. With -assignments, it refuses an
// assignment of three or more values instead. `make lint` gives it the files that are newer than each rule.
package main

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"slices"
)

const (
	mostParts  = 3
	mostValues = 2
)

func main() {
	assignments := flag.Bool("assignments", false, "check assignments instead of conditions")
	flag.Parse()
	find := findConditions
	if *assignments {
		find = findAssignments
	}

	status := 0
	for _, path := range flag.Args() {
		findings, err := check(path, find)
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

// rule returns a line for each place of a file that it refuses.
type rule func(*token.FileSet, *ast.File) []string

// check applies a rule to a file, unless that is generated.
func check(path string, find rule) ([]string, error) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, nil, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil || ast.IsGenerated(file) {
		return nil, err
	}
	return find(positions, file), nil
}

// findAssignments refuses `a, b, c = x, y, z`, whose reader must count to pair the names with their values. The results
// of one call belong together, so those are allowed.
func findAssignments(positions *token.FileSet, file *ast.File) (findings []string) {
	ast.Inspect(file, func(n ast.Node) bool {
		values := 0
		switch n := n.(type) {
		case *ast.AssignStmt:
			values = len(n.Rhs)
		case *ast.ValueSpec:
			values = len(n.Values)
		}

		if values > mostValues {
			findings = append(findings, fmt.Sprintf("%s: this statement assigns %d values; give each its own line",
				positions.Position(n.Pos()), values))
		}
		return true
	})
	return findings
}

func findConditions(positions *token.FileSet, file *ast.File) (findings []string) {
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
	return findings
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
