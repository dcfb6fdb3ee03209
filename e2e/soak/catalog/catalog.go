// Package catalog lists the tests of a folder with their marks of package soak. It reads the source, so it compiles
// nothing.
package catalog

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
)

// Kind is the mark of a long test in lower case, such as raced or story. A test without a mark has none.
type Kind string

// These kinds run in `make soak`.
const (
	Plain Kind = "plain" // soak.Only or soak.Again without an argument
	Raced Kind = "raced"
	Host  Kind = "host"
)

// Test is a function that `go test` runs.
type Test struct {
	Name    string
	File    string // with the folder
	Kind    Kind
	IsShort bool // `make test` runs at least some of it
	IsAlone bool // it has the mark soak.Alone
}

// Read returns the tests of a folder, in the order of their files.
func Read(folder string) ([]Test, error) {
	paths, err := filepath.Glob(filepath.Join(folder, "*_test.go"))
	if err != nil {
		return nil, err
	}

	var tests []Test
	for _, path := range paths {
		found, err := readFile(path)
		if err != nil {
			return nil, err
		}
		tests = append(tests, found...)
	}
	return tests, nil
}

func readFile(path string) ([]Test, error) {
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}

	var tests []Test
	for _, declaration := range file.Decls {
		function, ok := declaration.(*ast.FuncDecl)
		if !ok || function.Body == nil {
			continue
		}

		test := Test{Name: function.Name.Name, File: path, IsAlone: isAlone(function)}
		test.Kind, test.IsShort = markOf(function)
		if isTest(function) {
			tests = append(tests, test)
		} else if test.Kind != "" {
			return nil, fmt.Errorf("%s: %s has a mark but is not a test; move the mark to the tests that call it",
				path, test.Name)
		}
	}
	return tests, nil
}

// isTest reports whether `go test` runs a function by default.
func isTest(function *ast.FuncDecl) bool {
	name := function.Name.Name
	if function.Recv != nil || name == "TestMain" {
		return false
	}
	return strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz") || strings.HasPrefix(name, "Example")
}

func isAlone(function *ast.FuncDecl) bool {
	return slices.ContainsFunc(function.Body.List, func(statement ast.Stmt) bool {
		call := callOf(statement)
		return call != nil && memberOf("soak", call.Fun) == "Alone"
	})
}

// markOf returns the kind of a function's mark, and whether `make test` runs some of the function.
func markOf(function *ast.FuncDecl) (kind Kind, isShort bool) {
	isShort = true
	ast.Inspect(function, func(n ast.Node) bool {
		call := callOf(n)
		if call == nil {
			return true
		}
		mark := memberOf("soak", call.Fun)
		if mark != "Only" && mark != "Again" {
			return true
		}

		// A mark further inside skips only a subtest.
		if mark == "Only" && slices.ContainsFunc(function.Body.List, func(s ast.Stmt) bool { return s == n }) {
			isShort = false
		}
		kind = Plain
		if len(call.Args) > 1 {
			kind = Kind(strings.ToLower(memberOf("soak", call.Args[1])))
		}
		return true
	})
	return kind, isShort
}

// callOf returns the call of a statement that consists of one, and otherwise nil.
func callOf(n ast.Node) *ast.CallExpr {
	statement, ok := n.(*ast.ExprStmt)
	if !ok {
		return nil
	}
	call, _ := statement.X.(*ast.CallExpr)
	return call
}

// memberOf returns X for the expression OWNER.X, and otherwise "".
func memberOf(owner string, e ast.Expr) string {
	selector, ok := e.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	name, ok := selector.X.(*ast.Ident)
	if !ok || name.Name != owner {
		return ""
	}
	return selector.Sel.Name
}
