package match

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	grypedb "github.com/anchore/grype/grype/db/v6"
	"github.com/anchore/grype/grype/distro"
	"github.com/anchore/grype/grype/pkg"
	syftpkg "github.com/anchore/syft/syft/pkg"

	"github.com/instarhq/instar/plugins/scanner/advisories"
	"github.com/instarhq/instar/plugins/scanner/bill"
	"github.com/instarhq/instar/sdk/kit/english"
)

// alma is the distribution name for AlmaLinux's own advisories.
const alma = distro.Type("alma")

// setDistribution uses AlmaLinux's own advisories if there are none of Red Hat, which grype's matcher expects.
func (m *Matcher) setDistribution(p *pkg.Package) {
	if p.Distro == nil || p.Distro.Type != distro.AlmaLinux {
		return
	}
	red, own := *p.Distro, *p.Distro
	red.Type, own.Type = distro.RedHat, alma
	own.Codename, red.Codename = "", ""
	if has, err := m.covers(&red); err == nil && !has {
		if has, err := m.covers(&own); err == nil && has {
			p.Distro = &own
		}
	}
}

// covers reports whether advisories exist for a release of a distribution.
func (m *Matcher) covers(d *distro.Distro) (bool, error) {
	covering, err := m.sourcesFor(d)
	return len(covering) > 0, err
}

// sourcesFor returns the positions of the sources that have advisories for a release of a distribution.
func (m *Matcher) sourcesFor(d *distro.Distro) ([]int, error) {
	key := fmt.Sprintf("%s %s %s", d.Type, d.Version, d.Codename)
	if covering, ok := m.covered[key]; ok {
		return covering, nil
	}
	spec := grypedb.OSSpecifier{
		Name: d.Name(), MajorVersion: d.MajorVersion(), MinorVersion: d.MinorVersion(),
		RemainingVersion: d.RemainingVersion(),
		LabelVersion:     d.LabelVersion(), DisableFallback: true,
	}
	specs := []grypedb.OSSpecifier{spec}
	if spec.MinorVersion != "" { // accept advisories for all minor releases, but not for another minor release
		spec.MinorVersion, spec.RemainingVersion = "", ""
		specs = append(specs, spec)
	}
	var covering []int
	for _, database := range m.provider.databases {
		for _, spec := range specs {
			rows, err := database.reader.GetOperatingSystems(spec)
			if err != nil && !errors.Is(err, grypedb.ErrMissingOSIdentification) {
				return nil, fmt.Errorf("cannot look up %s: %w", d, err)
			}
			if len(rows) > 0 {
				covering = append(covering, database.source)
				break
			}
		}
	}
	m.covered[key] = covering
	return covering, nil
}

// gaps collects the reasons why packages could not be looked up.
type gaps struct {
	ecosystems    map[string]bool
	distributions map[string]bool
	homeless      map[string]int // number of packages of an unknown distribution, by type
	unversioned   []string
}

// unknown returns the reasons why an artifact may have more vulnerabilities than were found.
func (m *Matcher) unknown(content bill.Content, packages []pkg.Package, reports []advisories.Report) ([]string, error) {
	reported := map[string]bool{}
	for _, r := range reports {
		for _, t := range r.Covers {
			reported[t] = true
		}
	}
	g := gaps{ecosystems: map[string]bool{}, distributions: map[string]bool{}, homeless: map[string]int{}}
	for i := range packages {
		p := &packages[i]
		if !bill.IsVersion(p.Version) && m.needsVersion(p) {
			g.unversioned = append(g.unversioned, p.Name)
		}
		if reported[string(p.Type)] {
			continue
		}
		if err := m.gap(&g, p); err != nil {
			return nil, err
		}
	}
	out := g.sentences()
	out = append(out, m.unreadable(packages)...)
	if gap := content.Gap(); gap != "" {
		out = append(out, gap)
	}
	return out, nil
}

// needsVersion reports whether a package without a version makes the result unknown. The main module of a Go program
// mostly has none, and is mostly the user's own. So it counts only if an advisory is about it.
func (m *Matcher) needsVersion(p *pkg.Package) bool {
	if program, ok := p.Metadata.(pkg.GolangBinMetadata); !ok || program.MainModule != p.Name {
		return true
	}
	return slices.ContainsFunc(m.provider.databases, func(d *database) bool { return d.names[strings.ToLower(p.Name)] })
}

func (m *Matcher) gap(g *gaps, p *pkg.Package) error {
	if isOfDistribution(p) {
		if p.Distro == nil {
			g.homeless[string(p.Type)]++
			return nil
		}
		has, err := m.covers(p.Distro)
		if err == nil && !has {
			g.distributions[p.Distro.String()] = true
		}
		return err
	}
	for i := range m.sources {
		if coversEcosystem(&m.sources[i], p) {
			return nil
		}
	}
	g.ecosystems[ecosystemOf(p)] = true
	return nil
}

func isOfDistribution(p *pkg.Package) bool {
	switch p.Type {
	case syftpkg.DebPkg, syftpkg.RpmPkg, syftpkg.ApkPkg, syftpkg.AlpmPkg, syftpkg.PortagePkg:
		return true
	}
	return false
}

func ecosystemOf(p *pkg.Package) string {
	if p.Type == syftpkg.JenkinsPluginPkg {
		return string(syftpkg.JavaPkg)
	}
	return string(p.Type)
}

func coversEcosystem(source *advisories.Source, p *pkg.Package) bool {
	return slices.Contains(source.Ecosystems, ecosystemOf(p)) || source.CPEs && len(p.CPEs) > 0
}

func (g *gaps) sentences() []string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(g.distributions)) {
		out = append(out, "no advisories for "+name)
	}
	for _, t := range slices.Sorted(maps.Keys(g.homeless)) {
		out = append(out, fmt.Sprintf("the distribution of %d %s packages is not known", g.homeless[t], t))
	}
	for _, t := range slices.Sorted(maps.Keys(g.ecosystems)) {
		if t == string(syftpkg.UnknownPkg) || t == "" {
			out = append(out, "no advisories for packages of which the bill does not say what they are")
			continue
		}
		out = append(out, fmt.Sprintf("no advisories for %s packages", t))
	}
	if n := len(g.unversioned); n > 0 {
		slices.Sort(g.unversioned)
		out = append(out, "no version is known of "+english.Some(slices.Compact(g.unversioned), 3))
	}
	return out
}

// unreadable returns the unreadable advisories that may be about these packages.
func (m *Matcher) unreadable(packages []pkg.Package) []string {
	var out []string
	damaged := 0
	for i := range m.sources {
		damaged += m.sources[i].Damaged
	}
	if damaged > 0 {
		out = append(out, fmt.Sprintf("%d advisories are damaged, and may be about any package", damaged))
	}
	if !slices.ContainsFunc(m.sources, func(s advisories.Source) bool { return len(s.Unreadable) > 0 }) {
		return out
	}
	has := map[string]bool{}
	for i := range packages {
		p := &packages[i]
		for _, name := range m.provider.allNames(p) {
			has[string(p.Type)+" "+strings.ToLower(name)] = true
		}
	}
	for i := range m.sources {
		for _, r := range m.sources[i].Unreadable {
			if has[r.Type+" "+strings.ToLower(r.Package)] {
				out = append(out, fmt.Sprintf("%s about %s could not be read", r.ID, r.Package))
			}
		}
	}
	return out
}
