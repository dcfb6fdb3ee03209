package match

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	grypedb "github.com/anchore/grype/grype/db/v6"
	"github.com/anchore/grype/grype/db/v6/name"
	"github.com/anchore/grype/grype/pkg"
	"github.com/anchore/grype/grype/search"
	"github.com/anchore/grype/grype/vulnerability"
	syftpkg "github.com/anchore/syft/syft/pkg"
	"gorm.io/gorm"
)

// database is one database of imported advisories.
type database struct {
	reader grypedb.Reader
	rules  vulnerability.Provider
	names  map[string]bool // names of the packages with rules, in lower case
	cpes   bool
	source int // the position of its folder

	rewriter vulnerability.SearchRuleProvider
}

func openDatabase(dir string, cpes bool) (*database, error) {
	reader, err := grypedb.NewReader(grypedb.Config{DBDirPath: dir})
	if err != nil {
		return nil, fmt.Errorf("%s is damaged, import its advisories again: %w", dir, err)
	}
	d := &database{reader: reader, rules: grypedb.NewVulnerabilityProvider(reader), cpes: cpes}
	rewriter, ok := d.rules.(vulnerability.SearchRuleProvider)
	if !ok {
		return nil, errors.Join(errors.New("this build of grype has no search rules"), reader.Close())
	}
	d.rewriter = rewriter

	d.names, err = names(dir)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s is damaged, import its advisories again: %w", dir, err), reader.Close())
	}
	return d, nil
}

func names(dir string) (map[string]bool, error) {
	db, err := grypedb.NewLowLevelDB(filepath.Join(dir, grypedb.VulnerabilityDBFileName), false, false, false)
	if err != nil {
		return nil, err
	}
	raw, err := db.DB()
	if err != nil {
		return nil, err
	}
	defer raw.Close() //nolint:errcheck // it was only read
	return list(db)
}

func list(db *gorm.DB) (map[string]bool, error) {
	rows, err := db.Raw("SELECT DISTINCT lower(name) FROM packages").Rows()
	if err != nil {
		return nil, err
	}
	defer rows.Close() //nolint:errcheck // Err reports errors
	names := map[string]bool{}
	for rows.Next() {
		var name string
		if err := rows.Scan(&name); err != nil {
			return nil, err
		}
		names[name] = true
	}
	return names, rows.Err()
}

// provider gives grype's matchers the rules of all databases. It caches the answers, because the bills of a cluster
// have many packages in common.
type provider struct {
	databases []*database
	known     map[string][]vulnerability.Vulnerability
	kept      int // number of vulnerabilities in known
	// failed is the error of a database that could not be read. Grype's matchers ignore such an error, as if the package
	// had no vulnerabilities.
	failed error
}

var _ vulnerability.Provider = (*provider)(nil)

// mostKept limits the cache to a few hundred megabytes.
const mostKept = 400_000

// PackageSearchNames returns the names that rules may use for a package.
func (*provider) PackageSearchNames(p pkg.Package) []string { return name.PackageNames(p) }

// FindVulnerabilities returns the rules that match all criteria. It first looks up rules with the criteria that a
// database supports, and then filters them with the others.
func (p *provider) FindVulnerabilities(criteria ...vulnerability.Criteria) ([]vulnerability.Vulnerability, error) {
	if err := search.ValidateCriteria(criteria); err != nil {
		return nil, err
	}
	var out []vulnerability.Vulnerability
	for _, all := range search.CriteriaIterator(criteria) {
		var lookup, others []vulnerability.Criteria
		for _, c := range all {
			switch c.(type) {
			case *search.PackageNameCriteria, *search.UnaffectedCriteria, *search.EcosystemCriteria, *search.IDCriteria,
				*search.CPECriteria, *search.DistroCriteria, *search.RuleCriteria:
				lookup = append(lookup, c)
			default:
				others = append(others, c)
			}
		}
		found, err := p.find(lookup)
		if err != nil {
			return nil, err
		}
		for _, v := range found {
			fits := true
			for _, c := range others {
				fits, _, err = c.MatchesVulnerability(v)
				if err != nil {
					return nil, err
				}
				if !fits {
					break
				}
			}
			if fits {
				out = append(out, v)
			}
		}
	}
	return out, nil
}

// concerned returns the indexes of packages that have rules. This saves time: most packages have none, and grype's
// matchers need a tenth of a millisecond for each.
func (p *provider) concerned(packages []pkg.Package) []int {
	var some []int
	for i := range packages {
		names := p.allNames(&packages[i])
		if slices.ContainsFunc(p.databases, func(d *database) bool {
			return d.cpes && len(packages[i].CPEs) > 0 ||
				slices.ContainsFunc(names, func(name string) bool { return d.names[indexed(name, packages[i].Type)] })
		}) {
			some = append(some, i)
		}
	}
	return some
}

func (p *provider) find(lookup []vulnerability.Criteria) ([]vulnerability.Vulnerability, error) {
	key, named, byCPE := question(lookup)
	if found, ok := p.known[key]; ok {
		return found, nil
	}
	var found []vulnerability.Vulnerability
	for _, d := range p.databases {
		if named != "" && !d.names[named] || byCPE && !d.cpes {
			continue
		}
		some, err := d.rules.FindVulnerabilities(lookup...)
		if err != nil {
			p.failed = fmt.Errorf("the database of advisories is damaged, import them again: %w", err)
			return nil, p.failed
		}
		found = append(found, some...)
	}
	for i := range found {
		lighten(&found[i])
	}
	p.kept += len(found) + 1
	if p.kept > mostKept || p.known == nil {
		p.known, p.kept = map[string][]vulnerability.Vulnerability{}, len(found)+1
	}
	p.known[key] = found
	return found, nil
}

// indexed returns a name in the spelling of database.names, because Python packages have several spellings.
func indexed(text string, t syftpkg.Type) string { return strings.ToLower(name.Normalize(text, t)) }

// question returns a cache key for the criteria, and the package that they are about.
func question(lookup []vulnerability.Criteria) (key, named string, byCPE bool) {
	var text strings.Builder
	var kind syftpkg.Type
	for _, c := range lookup {
		switch c := c.(type) {
		case *search.PackageNameCriteria:
			named = c.PackageName
			fmt.Fprintf(&text, "name %s\n", named)
		case *search.UnaffectedCriteria:
			text.WriteString("unaffected\n")
		case *search.EcosystemCriteria:
			kind = c.PackageType
			fmt.Fprintf(&text, "ecosystem %s %s\n", c.Language, c.PackageType)
		case *search.IDCriteria:
			fmt.Fprintf(&text, "id %s\n", c.ID)
		case *search.CPECriteria:
			byCPE = true
			fmt.Fprintf(&text, "cpe %s\n", c.CPE.Attributes.BindToFmtString())
		case *search.RuleCriteria: // such a search never falls back to a similar distribution
			text.WriteString("by a rule\n")
		case *search.DistroCriteria:
			for _, d := range c.Distros {
				fmt.Fprintf(&text, "distribution %t %s %s %s %q %q\n",
					c.Exact, d.Type, d.Version, d.Codename, d.Channels, d.IDLike)
			}
		}
	}
	return text.String(), indexed(named, kind), byCPE
}

// aliases replaces the references of a vulnerability in grype's database, of which only the aliases are needed.
type aliases []string

// lighten removes data that findings do not contain, such as descriptions, which are the largest part.
func lighten(v *vulnerability.Vulnerability) {
	var others aliases
	if handle, ok := v.Internal.(*grypedb.VulnerabilityHandle); ok && handle != nil && handle.BlobValue != nil {
		others = handle.BlobValue.Aliases
	}
	v.Internal = &others
	v.Advisories = nil
	if v.Metadata != nil {
		v.Metadata = &vulnerability.Metadata{ID: v.Metadata.ID, Severity: v.Metadata.Severity}
	}
}

// VulnerabilityMetadata is needed only for grype's progress output, which is not shown.
func (*provider) VulnerabilityMetadata(vulnerability.Reference) (*vulnerability.Metadata, error) {
	return nil, nil
}

// Close closes the databases.
func (p *provider) Close() error {
	var errs []error
	for _, d := range p.databases {
		errs = append(errs, d.reader.Close())
	}
	return errors.Join(errs...)
}
