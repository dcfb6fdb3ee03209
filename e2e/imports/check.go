package imports

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

const root = "github.com/instarhq/instar"

// thirdParty is the pattern for all packages outside of this repository and the standard library.
const thirdParty = "third-party"

// Package has the necessary fields of the output of `go list -json`.
type Package struct {
	ImportPath string
	Standard   bool
	Imports    []string // direct
	Deps       []string // transitive
}

// Rule forbids imports. Its lists have patterns: a folder of this repository, lib: and the import path of
// another package, or thirdParty. A pattern that ends with ... includes all packages below. One that starts with !
// takes packages out of the patterns before it.
type Rule struct {
	Of     []string // the packages to which the rule applies
	Except []string // exceptions from Of
	Direct bool     // limits the rule to direct imports
	Ban    []string
	Allow  []string // exceptions from Ban
	// Apart is a folder. A package in one of its subfolders may not import a package in another one.
	Apart  string
	Reason string
}

// Patterns returns all patterns of a rule.
func (r Rule) Patterns() []string {
	all := slices.Concat(r.Of, r.Except, r.Ban, r.Allow)
	if r.Apart != "" {
		all = append(all, r.Apart+"/...")
	}
	return all
}

// helperFolders are package names that do not describe the content.
var helperFolders = []string{"util", "utils", "common", "pkg", "shared", "helpers", "helper", "misc"}

// Violation is a violation of a rule.
type Violation struct {
	Package, Reaches, Reason string
}

func (v Violation) String() string {
	if v.Reaches == "" {
		return fmt.Sprintf("%s: %s", v.Package, v.Reason)
	}
	return fmt.Sprintf("%s reaches %s: %s", v.Package, v.Reaches, v.Reason)
}

// Check returns all violations by packages of this repository. all must also contain their dependencies.
func Check(all []Package, rules []Rule) []Violation {
	byPath := make(map[string]Package, len(all))
	for _, p := range all {
		byPath[p.ImportPath] = p
	}
	var found []Violation
	for _, p := range all {
		if !p.matches("...") {
			continue
		}
		if slices.Contains(helperFolders, path.Base(p.ImportPath)) {
			found = append(found, Violation{Package: p.name(), Reason: "a package is named after its content"})
		}
		if p.matches("core/...") && !slices.ContainsFunc(wings, func(w wing) bool { return p.isIn(w.packages) }) {
			found = append(found, Violation{Package: p.name(), Reason: "a package of core is in one of the wings"})
		}
		for _, rule := range rules {
			found = append(found, rule.check(p, byPath)...)
		}
	}
	return found
}

func (r Rule) check(p Package, byPath map[string]Package) []Violation {
	if !p.isIn(r.Of) || p.isIn(r.Except) {
		return nil
	}
	reached := p.Deps
	if r.Direct {
		reached = p.Imports
	}
	var found []Violation
	for _, importPath := range reached {
		dep := Package{ImportPath: importPath, Standard: byPath[importPath].Standard}
		if r.forbids(p, dep) {
			found = append(found, Violation{Package: p.name(), Reaches: dep.name(), Reason: r.Reason})
		}
	}
	return found
}

func (r Rule) forbids(p, dep Package) bool {
	if r.Apart != "" && dep.matches(r.Apart+"/...") {
		return p.subfolderOf(r.Apart) != dep.subfolderOf(r.Apart)
	}
	return dep.isIn(r.Ban) && !dep.isIn(r.Allow)
}

// name returns the folder of a package of this repository, and the import path of others.
func (p Package) name() string { return strings.TrimPrefix(p.ImportPath, root+"/") }

func (p Package) subfolderOf(folder string) string {
	first, _, _ := strings.Cut(strings.TrimPrefix(p.name(), folder+"/"), "/")
	return first
}

func (p Package) isIn(patterns []string) bool {
	in := false
	for _, pattern := range patterns {
		if p.matches(strings.TrimPrefix(pattern, "!")) {
			in = !strings.HasPrefix(pattern, "!")
		}
	}
	return in
}

func (p Package) matches(pattern string) bool {
	if pattern == thirdParty {
		return !p.Standard && !p.matches("...")
	}
	full, isForeign := strings.CutPrefix(pattern, "lib:")
	if !isForeign {
		full = root + "/" + pattern
	}
	if below, ok := strings.CutSuffix(full, "/..."); ok {
		return p.ImportPath == below || strings.HasPrefix(p.ImportPath, below+"/")
	}
	return p.ImportPath == full
}
