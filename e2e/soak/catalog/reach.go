package catalog

import (
	"go/ast"
	"go/parser"
	"go/printer"
	"go/token"
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

// Declarations are those of the test files of a folder, under each name that leads to them.
type Declarations map[string][]*declaration

type declaration struct {
	text  string   // without comments
	names []string // all that occur in it
}

// everyTest is the name of the declarations that run before any test.
const everyTest = ""

// ReadDeclarations reads the test files of a folder.
func ReadDeclarations(folder string) (Declarations, error) {
	paths, err := filepath.Glob(filepath.Join(folder, "*_test.go"))
	if err != nil {
		return nil, err
	}

	all := Declarations{}
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}

		for _, node := range file.Decls {
			d, err := newDeclaration(node)
			if err != nil {
				return nil, err
			}
			for _, name := range namesOf(node) {
				all[name] = append(all[name], d)
			}
		}
	}
	return all, nil
}

func newDeclaration(node ast.Decl) (*declaration, error) {
	// Without the positions of its file, the text does not depend on empty lines or on where comments stood.
	var text strings.Builder
	if err := printer.Fprint(&text, token.NewFileSet(), node); err != nil {
		return nil, err
	}
	return &declaration{text: text.String(), names: identifiers(node)}, nil
}

// namesOf returns the names that lead to a declaration. A method belongs to its type, because an interface may call it.
func namesOf(node ast.Decl) []string {
	var names []string
	switch node := node.(type) {
	case *ast.FuncDecl:
		if node.Recv != nil {
			return identifiers(node.Recv.List[0].Type)
		}
		if node.Name.Name == "TestMain" || node.Name.Name == "init" {
			return []string{everyTest}
		}
		return []string{node.Name.Name}

	case *ast.GenDecl:
		for _, spec := range node.Specs {
			switch spec := spec.(type) {
			case *ast.TypeSpec:
				names = append(names, spec.Name.Name)
			case *ast.ValueSpec:
				for _, name := range spec.Names {
					names = append(names, name.Name)
				}
			}
		}
	}
	return names
}

func identifiers(node ast.Node) []string {
	var names []string
	ast.Inspect(node, func(n ast.Node) bool {
		if name, ok := n.(*ast.Ident); ok && name.Name != "_" {
			names = append(names, name.Name)
		}
		return true
	})
	return names
}

// Reach returns the text of a test, and of all that it may use in the test files of its folder. It goes by names alone,
// so it may have too much.
func (all Declarations) Reach(test string) string {
	seen := map[string]bool{}
	texts := map[string]bool{}
	for open := []string{everyTest, test}; len(open) > 0; open = open[1:] {
		if seen[open[0]] {
			continue
		}
		seen[open[0]] = true

		for _, d := range all[open[0]] {
			texts[d.text] = true
			open = append(open, d.names...)
		}
	}
	return strings.Join(slices.Sorted(maps.Keys(texts)), "\n")
}
