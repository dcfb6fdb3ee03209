package match

import (
	"slices"

	"github.com/anchore/grype/grype/pkg"

	"github.com/instarhq/instar/sdk/scan"
)

// Findings adds to the findings of an artifact which advisories they rest on.
type Findings struct {
	scan.Findings
	// Sources has, for each type of package, the positions of the folders that have advisories for those packages of the
	// artifact. The first folder is 0.
	Sources map[string][]int `json:"sources,omitempty"`
}

// sourcesOf returns Findings.Sources.
func (m *Matcher) sourcesOf(packages []pkg.Package, about artifact) (map[string][]int, error) {
	out := map[string][]int{}
	for position := range m.sources {
		types, covered := map[string]bool{}, []string{}
		for _, r := range about.reportsIn(&m.sources[position]) {
			covered = append(covered, r.Covers...)
			for i := range r.Vulnerabilities {
				types[r.Vulnerabilities[i].Type] = true
			}
		}

		for i := range packages {
			p := &packages[i]
			has, err := m.hasAdvisories(position, p)
			if err != nil {
				return nil, err
			}
			if has || slices.Contains(covered, string(p.Type)) {
				types[string(p.Type)] = true
			}
		}

		for t := range types {
			out[t] = append(out[t], position)
		}
	}
	return out, nil
}

// hasAdvisories reports whether a source has advisories for the distribution or the ecosystem of a package.
func (m *Matcher) hasAdvisories(position int, p *pkg.Package) (bool, error) {
	if !isOfDistribution(p) {
		return coversEcosystem(&m.sources[position], p), nil
	}
	if p.Distro == nil {
		return false, nil
	}

	covering, err := m.sourcesFor(p.Distro)
	return slices.Contains(covering, position), err
}
