// Command marks reads the marks of package soak in the tests of some folders: marks FOLDER…
//
// It prints lines of three words: a kind of run, a folder, and a pattern for `go test -run`. The kinds are plain,
// raced, upgrade, story, host and full. A folder that has tests for `make test` also gets a line of the kind short.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

func main() {
	for _, folder := range os.Args[1:] {
		if err := list(os.Stdout, folder); err != nil {
			fmt.Fprintln(os.Stderr, "marks:", err)
			os.Exit(1)
		}
	}
}

// list prints the lines of one folder.
func list(out io.Writer, folder string) error {
	paths, err := filepath.Glob(filepath.Join(folder, "*_test.go"))
	if err != nil {
		return err
	}
	tests := map[string][]string{} // by kind
	for _, path := range paths {
		if err := read(path, tests); err != nil {
			return err
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(tests)) {
		pattern := "^(" + strings.Join(tests[kind], "|") + ")$"
		if kind == "short" {
			pattern = "." // the marks skip the others
		}
		fmt.Fprintln(out, kind, folder, pattern)
	}
	return nil
}

// read adds the tests of a file to their kinds.
func read(path string, tests map[string][]string) error {
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	for _, declaration := range file.Decls {
		function, ok := declaration.(*ast.FuncDecl)
		if !ok {
			continue
		}
		name := function.Name.Name
		kind, isShort := markOf(function)
		switch {
		case kind != "" && !isTest(function):
			return fmt.Errorf("%s: %s has a mark but is not a test; move the mark to the tests that call it", path, name)
		case kind != "":
			tests[kind] = append(tests[kind], name)
		}
		if isShort && isTest(function) {
			tests["short"] = append(tests["short"], name)
		}
	}
	return nil
}

// isTest reports whether `go test` runs a function by default.
func isTest(function *ast.FuncDecl) bool {
	name := function.Name.Name
	return function.Recv == nil && name != "TestMain" &&
		(strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz") || strings.HasPrefix(name, "Example"))
}

// markOf returns the kind of a function's mark, or "", and whether `make test` runs some of the function.
func markOf(function *ast.FuncDecl) (kind string, isShort bool) {
	isShort = true
	ast.Inspect(function, func(n ast.Node) bool {
		statement, ok := n.(*ast.ExprStmt)
		if !ok {
			return true
		}
		call, ok := statement.X.(*ast.CallExpr)
		if !ok || !slices.Contains([]string{"Only", "Again"}, nameInSoak(call.Fun)) {
			return true
		}
		if nameInSoak(call.Fun) == "Only" && slices.Contains(function.Body.List, ast.Stmt(statement)) {
			isShort = false // otherwise it skips only a subtest
		}
		kind = "plain"
		if len(call.Args) > 1 {
			kind = strings.ToLower(nameInSoak(call.Args[1]))
		}
		return true
	})
	return kind, isShort
}

// nameInSoak returns X for the expression soak.X, and otherwise "".
func nameInSoak(e ast.Expr) string {
	selector, ok := e.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	pkg, ok := selector.X.(*ast.Ident)
	if !ok || pkg.Name != "soak" {
		return ""
	}
	return selector.Sel.Name
}
