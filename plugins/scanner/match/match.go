package match

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/anchore/grype/grype/match"
	"github.com/anchore/grype/grype/matcher"
	"github.com/anchore/grype/grype/matcher/dpkg"
	"github.com/anchore/grype/grype/matcher/rpm"
	"github.com/anchore/grype/grype/matcher/stock"
	"github.com/anchore/grype/grype/pkg"
	"github.com/anchore/grype/grype/version"
	syftpkg "github.com/anchore/syft/syft/pkg"

	"github.com/instarhq/instar/plugins/scanner/advisories"
	"github.com/instarhq/instar/plugins/scanner/bill"
	"github.com/instarhq/instar/sdk/scan"
)

// Matcher finds vulnerabilities of bills in advisories.
type Matcher struct {
	sources    []advisories.Source
	provider   *provider
	matchers   []match.Matcher
	answers    answers
	statements statements
	exploited  map[string]exploit
	covered    map[string][]int // the sources with advisories for a distribution, by its name and version
}

// Open reads folders of advisories.
func Open(dirs []string) (*Matcher, error) {
	m := &Matcher{
		provider: &provider{}, matchers: matchers(), statements: statements{}, exploited: map[string]exploit{},
		covered: map[string][]int{},
	}
	for position, dir := range dirs {
		source, err := advisories.Open(dir)
		if err != nil {
			return nil, errors.Join(err, m.Close())
		}
		m.sources = append(m.sources, source)
		m.statements.add(source.Statements)
		if !source.Database {
			continue
		}
		d, err := openDatabase(dir, source.CPEs)
		if err != nil {
			return nil, errors.Join(err, m.Close())
		}
		d.source = position
		m.provider.databases = append(m.provider.databases, d)
	}
	return m, nil
}

// Close closes the databases.
func (m *Matcher) Close() error { return m.provider.Close() }

// matchers returns grype's matchers, configured as in its own command.
func matchers() []match.Matcher {
	return matcher.NewDefaultMatchers(matcher.Config{
		Stock: stock.MatcherConfig{UseCPEs: true},
		Dpkg:  dpkg.MatcherConfig{MissingEpochStrategy: version.MissingEpochStrategyZero},
		Rpm:   rpm.MatcherConfig{MissingEpochStrategy: version.MissingEpochStrategyAuto},
	})
}

// headers are the ignore rules of grype's own command for kernel headers, which do not have the kernel's
// vulnerabilities.
var headers = []match.IgnoreRule{
	{
		Package:   match.IgnoreRulePackage{Name: "kernel-headers", UpstreamName: "kernel", Type: string(syftpkg.RpmPkg)},
		MatchType: match.ExactIndirectMatch,
	},
	{
		Package: match.IgnoreRulePackage{
			Name: "linux(-.*)?-headers-.*", UpstreamName: "linux.*", Type: string(syftpkg.DebPkg),
		}, MatchType: match.ExactIndirectMatch,
	},
	{
		Package:   match.IgnoreRulePackage{Name: "linux-libc-dev", UpstreamName: "linux", Type: string(syftpkg.DebPkg)},
		MatchType: match.ExactIndirectMatch,
	},
	{
		Package:   match.IgnoreRulePackage{Name: "linux-kbuild-.*", UpstreamName: "linux.*", Type: string(syftpkg.DebPkg)},
		MatchType: match.ExactIndirectMatch,
	},
}

// Match returns the findings of an artifact. If its bill cannot be read, the reason is in Unknown.
func (m *Matcher) Match(ctx context.Context, subject scan.Subject) (Findings, error) {
	content, err := bill.Parse(subject.Content)
	if err != nil {
		//nolint:nilerr // continue with the other bills
		return Findings{Findings: scan.Findings{ID: subject.ID, Unknown: []string{err.Error()}}}, nil
	}
	packages := content.Matchable()
	for i := range packages {
		m.setDistribution(&packages[i])
	}
	hits, err := m.ask(ctx, content, packages)
	if err != nil {
		return Findings{}, fmt.Errorf("match %s: %w", subject.ID, err)
	}
	var found findings
	for _, hit := range hits {
		found.add(hit.Vulnerability, hit.purl)
	}
	about := identify(subject.ID, content)
	reports := m.reports(about)
	for _, report := range reports {
		for _, v := range report.Vulnerabilities {
			found.add(v, purlOf(packages, v))
		}
	}
	out := Findings{Findings: scan.Findings{ID: subject.ID}}
	for _, f := range found.all {
		if err := m.exploit(&f.Vulnerability); err != nil {
			return Findings{}, err
		}
		if exclusion, ok := m.statements.exclude(f, about); ok {
			out.NotAffected = append(out.NotAffected, exclusion)
		} else {
			out.Vulnerabilities = append(out.Vulnerabilities, f.Vulnerability)
		}
	}
	slices.SortFunc(out.Vulnerabilities, worstFirst)
	slices.SortFunc(out.NotAffected, func(a, b scan.Exclusion) int { return worstFirst(a.Vulnerability, b.Vulnerability) })
	out.Unknown, err = m.unknown(content, packages, reports)
	if err != nil {
		return Findings{}, err
	}

	out.Sources, err = m.sourcesOf(packages, about)
	return out, err
}

func vulnerabilityOf(hit match.Match) scan.Vulnerability {
	ids := []string{hit.Vulnerability.ID}
	for _, related := range hit.Vulnerability.RelatedVulnerabilities {
		ids = append(ids, related.ID)
	}
	if others, ok := hit.Vulnerability.Internal.(*aliases); ok {
		ids = append(ids, *others...)
	}
	v := scan.Vulnerability{
		Package: hit.Package.Name, Version: hit.Package.Version, Type: string(hit.Package.Type),
		Fixed:    hit.Vulnerability.Fix.Versions,
		Severity: scan.SeverityUnknown,
	}
	if hit.Vulnerability.Metadata != nil {
		v.Severity = advisories.SeverityOf(hit.Vulnerability.Metadata.Severity)
	}
	v.ID, v.Aliases = advisories.Identify(ids)
	return v
}

// finding is a vulnerability with other names of its package.
type finding struct {
	scan.Vulnerability
	purl string
}

// findings merges the results of all sources, so that each vulnerability of a package appears once. Databases may use
// several ids for one vulnerability.
type findings struct {
	all []*finding
	by  map[string]*finding // by package and id
}

func (f *findings) add(v scan.Vulnerability, purl string) {
	if f.by == nil {
		f.by = map[string]*finding{}
	}
	where := strings.Join([]string{v.Type, strings.ToLower(v.Package), strings.TrimPrefix(v.Version, "v"), ""}, "\n")
	one := &finding{Vulnerability: v, purl: purl}
	one.Fixed = union(v.Fixed, nil)
	ids := distinct(v)
	for _, id := range ids {
		if known := f.by[where+id]; known != nil && known != one {
			one.merge(known)
			f.all = slices.DeleteFunc(f.all, func(other *finding) bool { return other == known })
			for _, id := range distinct(known.Vulnerability) {
				f.by[where+id] = one
			}
		}
	}
	for _, id := range ids {
		f.by[where+id] = one
	}
	f.all = append(f.all, one)
}

// distinct returns the ids that identify a single vulnerability. An advisory of a distribution can have several.
func distinct(v scan.Vulnerability) []string {
	ids := []string{v.ID}
	for _, alias := range v.Aliases {
		if strings.HasPrefix(alias, "CVE-") || strings.HasPrefix(alias, "GHSA-") {
			ids = append(ids, alias)
		}
	}
	return ids
}

func (f *finding) merge(other *finding) {
	f.ID, f.Aliases = advisories.Identify(slices.Concat([]string{f.ID, other.ID}, f.Aliases, other.Aliases))
	f.Fixed = union(f.Fixed, other.Fixed)
	if rank(other.Severity) < rank(f.Severity) {
		f.Severity = other.Severity
	}
	markExploited(&f.Vulnerability, exploit{known: other.Exploited, due: other.ExploitedDue})
	if f.purl == "" {
		f.purl = other.purl
	}
}

func union(a, b []string) []string {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Clip(slices.Compact(all))
}

var severities = []scan.Severity{
	scan.SeverityCritical, scan.SeverityHigh, scan.SeverityMedium, scan.SeverityLow, scan.SeverityNegligible,
	scan.SeverityUnknown,
}

func rank(s scan.Severity) int { return slices.Index(severities, s) }

func worstFirst(a, b scan.Vulnerability) int {
	return cmp.Or(rank(a.Severity)-rank(b.Severity), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Package, b.Package),
		cmp.Compare(a.Version, b.Version))
}

func purlOf(packages []pkg.Package, v scan.Vulnerability) string {
	for i := range packages {
		if p := &packages[i]; string(p.Type) == v.Type && strings.EqualFold(p.Name, v.Package) &&
			strings.TrimPrefix(p.Version, "v") == strings.TrimPrefix(v.Version, "v") {
			return p.PURL
		}
	}
	return ""
}
