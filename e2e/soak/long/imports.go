package main

import (
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// modulePrefix and the folder of a package are its import path, in all modules of the checkout.
const modulePrefix = "github.com/instarhq/instar/"

// imports says which packages of a checkout import which. A package is named by its folder.
type imports struct {
	ofPackage map[string][]string
	ofTests   map[string][]string
	mains     []string
}

// readImports ignores build constraints, so it finds the imports of all platforms.
func readImports(repo repository, files []string) imports {
	graph := imports{ofPackage: map[string][]string{}, ofTests: map[string][]string{}}
	for _, file := range files {
		if path.Ext(file) != ".go" {
			continue
		}
		source, err := parser.ParseFile(token.NewFileSet(), filepath.Join(string(repo), file), nil, parser.ImportsOnly)
		if err != nil {
			continue // it is deleted, or the compiler will complain
		}

		folder, importers := path.Dir(file), graph.ofPackage
		if strings.HasSuffix(file, "_test.go") {
			importers = graph.ofTests
		} else if source.Name.Name == "main" {
			graph.mains = append(graph.mains, folder)
		}
		for _, spec := range source.Imports {
			if imported, isOurs := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), modulePrefix); isOurs {
				importers[folder] = append(importers[folder], imported)
			}
		}
	}
	return graph
}

// linkedByPrograms returns the packages that any program contains, also an example or a tool of the tests.
func (g imports) linkedByPrograms() map[string]bool { return g.linkedBy(g.mains) }

// linkedByTests returns the packages that the tests of some folders contain.
func (g imports) linkedByTests(counts func(folder string) bool) map[string]bool {
	var roots []string
	for folder, imported := range g.ofTests {
		if counts(folder) {
			roots = append(append(roots, folder), imported...)
		}
	}
	return g.linkedBy(roots)
}

func (g imports) linkedBy(roots []string) map[string]bool {
	linked := map[string]bool{}
	for queue := slices.Clone(roots); len(queue) > 0; queue = queue[1:] {
		if !linked[queue[0]] {
			linked[queue[0]] = true
			queue = append(queue, g.ofPackage[queue[0]]...)
		}
	}
	return linked
}
