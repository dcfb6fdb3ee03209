package match

import (
	"slices"

	"github.com/anchore/grype/grype/pkg"
	"github.com/anchore/grype/grype/search"
	"github.com/anchore/grype/grype/vulnerability"
)

// Without this interface, grype's matchers would silently apply no search rule.
var _ vulnerability.SearchRuleProvider = (*provider)(nil)

// SearchRewrites returns the searches that take the place of one, or false if it stays as it is. A database has rules
// for that: for example, a package that a vendor has rebuilt and renamed is searched by the name of its original.
//
// Each search goes to all databases. So the result has the searches of all of them, and the rules of one database
// cannot hide an advisory of another.
func (p *provider) SearchRewrites(
	about pkg.Package, criteria []vulnerability.Criteria,
) ([][]vulnerability.Criteria, bool) {
	var searches [][]vulnerability.Criteria
	rewriting := 0
	for _, d := range p.databases {
		if some, ok := d.rewriter.SearchRewrites(about, criteria); ok {
			searches = append(searches, some...)
			rewriting++
		}
	}

	if rewriting == 0 {
		return nil, false
	}
	if rewriting < len(p.databases) {
		searches = append(searches, criteria)
	}
	return searches, true
}

// allNames returns every name by which a package is searched: its own, those of its source packages, and those that
// search rules make of them.
func (p *provider) allNames(about *pkg.Package) []string {
	own := p.PackageSearchNames(*about)
	for _, upstream := range about.Upstreams {
		own = append(own, upstream.Name)
	}

	names := slices.Clone(own)
	for _, name := range own {
		searches, _ := p.SearchRewrites(*about, []vulnerability.Criteria{search.ByPackageName(name)})
		for _, c := range slices.Concat(searches...) {
			if byName, ok := c.(*search.PackageNameCriteria); ok {
				names = append(names, byName.PackageName)
			}
		}
	}
	return names
}
