package advisories

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/anchore/grype/grype/db/provider"
	grypedb "github.com/anchore/grype/grype/db/v6"
	"github.com/anchore/grype/grype/db/v6/build/transformers"
	"github.com/anchore/grype/grype/db/v6/name"
	"github.com/anchore/grype/grype/version"
	syftpkg "github.com/anchore/syft/syft/pkg"
	"go.etcd.io/bbolt"
)

// trivyAdvisory is the entry of Trivy's database for a vulnerability and a package.
type trivyAdvisory struct {
	VendorIDs          []string
	Severity           int
	Status             int
	FixedVersion       string
	VulnerableVersions []string
	PatchedVersions    []string
	UnaffectedVersions []string
	Entries            []struct {
		FixedVersion string
		Arches       []string
	}
}

// trivySystems maps prefixes of Trivy's distribution names to those of OSV.
var trivySystems = map[string]string{
	"debian ": "Debian:", "ubuntu ": "Ubuntu:", "alpine ": "Alpine:v", "rocky ": "Rocky Linux:", "alma ": "AlmaLinux:",
	"Photon OS ": "Photon OS:", "Azure Linux ": "Azure Linux:", "openSUSE Leap ": "openSUSE:Leap ",
}

// trivyOwnSystems are the distributions that OSV has not, or in another form, by the prefixes of Trivy's names. Trivy's
// version follows their release.
var trivyOwnSystems = map[string]ecosystem{
	"amazon linux ": {pkg: syftpkg.RpmPkg, format: version.RpmFormat, release: "amzn:"},
	"CBL-Mariner ":  {pkg: syftpkg.RpmPkg, format: version.RpmFormat, release: "mariner:"},
	"wolfi":         {pkg: syftpkg.ApkPkg, format: version.ApkFormat, release: "wolfi:rolling"},
	"chainguard":    {pkg: syftpkg.ApkPkg, format: version.ApkFormat, release: "chainguard:rolling"},
}

// trivyLanguages maps Trivy's ecosystem names to those of OSV.
var trivyLanguages = map[string]string{
	"npm": "npm", "pip": "PyPI", "go": "Go", "cargo": "crates.io", "maven": "Maven", "nuget": "NuGet",
	"rubygems": "RubyGems",
	"composer": "Packagist", "pub": "Pub", "erlang": "Hex", "swift": "SwiftURL", "conan": "ConanCenter",
}

var trivySeverities = []string{"", "low", "medium", "high", "critical"}

// trivyDatabase reads the database that Trivy downloads, trivy.db.
func (i *importing) trivyDatabase(name string, r io.Reader) error {
	path := filepath.Join(i.dir, "trivy.db")
	if err := store(path, r); err != nil {
		return err
	}
	defer os.Remove(path) //nolint:errcheck // if this fails, the file is removed with its folder
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return fmt.Errorf("%s is not a database of Trivy: %w", name, err)
	}
	defer db.Close() //nolint:errcheck // it was only read
	i.formats["trivy-db"] = true
	return db.View(func(tx *bbolt.Tx) error {
		details := tx.Bucket([]byte("vulnerability"))
		if details == nil {
			return fmt.Errorf("%s is not a database of Trivy", name)
		}
		return tx.ForEach(func(name []byte, packages *bbolt.Bucket) error {
			e, ok := trivyEcosystem(string(name))
			if !ok {
				return nil
			}
			source := trivySource{
				ecosystem: e, vendor: trivyVendor(tx, name), details: details,
				base: tx.Bucket(bytes.TrimSuffix(name, []byte(trivyPro))),
			}
			return packages.ForEachBucket(func(pkg []byte) error {
				return packages.Bucket(pkg).ForEach(func(id, value []byte) error {
					return i.trivyAdvisory(&source, string(pkg), string(id), value)
				})
			})
		})
	})
}

// trivyPro ends Trivy's names of the releases of Ubuntu Pro.
const trivyPro = "-ESM"

// trivySource is a bucket of Trivy's database with the advisories of one ecosystem.
type trivySource struct {
	ecosystem
	vendor  string        // its key in the severities of a vulnerability
	details *bbolt.Bucket // by the ids of vulnerabilities
	base    *bbolt.Bucket // for Ubuntu Pro, the bucket of the release without Pro; nil: there is none
}

// trivyVendor returns the id of the publisher of a bucket; empty: it is unknown.
func trivyVendor(tx *bbolt.Tx, bucket []byte) string {
	var source struct{ ID string }
	if sources := tx.Bucket([]byte("data-source")); sources != nil {
		_ = json.Unmarshal(sources.Get(bucket), &source) // without it, the ratings of other vendors count
	}
	return source.ID
}

// isInBase reports whether the release without Ubuntu Pro has its own advisory.
func (s *trivySource) isInBase(pkg, id string) bool {
	if s.base == nil {
		return false
	}
	advisories := s.base.Bucket([]byte(pkg))
	return advisories != nil && advisories.Get([]byte(id)) != nil
}

func trivyEcosystem(source string) (ecosystem, bool) {
	if language, _, ok := strings.Cut(source, "::"); ok {
		e, err := ecosystemOf(trivyLanguages[language])
		return e, err == nil && !e.none
	}
	if release, ok := strings.CutPrefix(source, "SUSE Linux Enterprise "); ok {
		release, service, _ := strings.Cut(release, ".")
		e, err := ecosystemOf(strings.TrimSuffix("SUSE:Linux Enterprise Server "+release+" SP"+service, " SP"))
		return e, err == nil && !e.none
	}
	if release, ok := strings.CutSuffix(source, trivyPro); ok {
		e, err := ecosystemOf("Ubuntu:Pro:" + strings.TrimPrefix(release, "ubuntu "))
		return e, err == nil && !e.none
	}
	for prefix, e := range trivyOwnSystems {
		if release, ok := strings.CutPrefix(source, prefix); ok {
			e.release += release
			return e, true
		}
	}
	for prefix, family := range trivySystems {
		if release, ok := strings.CutPrefix(source, prefix); ok {
			e, err := ecosystemOf(family + release)
			return e, err == nil && !e.none
		}
	}
	return ecosystem{}, false
}

func (i *importing) trivyAdvisory(source *trivySource, pkg, id string, value []byte) error {
	i.told.Records++
	e := source.ecosystem
	var affected osvAffected
	if module, plain, ok := strings.Cut(pkg, "::"); ok && e.pkg == syftpkg.RpmPkg { // "nodejs:18::npm"
		affected.Ecosystem.Module, pkg = module, plain
	}
	affected.Package.Name = name.Normalize(pkg, e.pkg)
	var a trivyAdvisory
	if err := json.Unmarshal(value, &a); err != nil {
		i.unreadable(id, e.pkg, affected.Package.Name, err)
		return nil
	}
	const notAffected = 1
	if a.Status == notAffected {
		return nil
	}
	rules, err := a.rules(e)
	if err != nil {
		i.unreadable(id, e.pkg, affected.Package.Name, err)
		return nil
	}
	handles, err := i.handles(&affected, e, rules, nil)
	if err != nil {
		return err
	}
	if base, pro := e.withoutPro(); pro && !source.isInBase(pkg, id) {
		more, err := i.handles(&affected, base, withoutFixes(rules), nil)
		if err != nil {
			return err
		}
		handles = append(handles, more...)
	}
	var details trivyDetails
	if json.Unmarshal(source.details.Get([]byte(id)), &details) == nil {
		i.changed(timestamp(details.LastModifiedDate))
	}
	blob := &grypedb.VulnerabilityBlob{ID: id, Aliases: a.VendorIDs}
	if severity := details.severity(a.Severity, source.vendor); severity != "" {
		blob.Severities = []grypedb.Severity{{Scheme: grypedb.SeveritySchemeCHMLN, Value: severity, Rank: 1}}
	}
	vulnerability := grypedb.VulnerabilityHandle{
		Name: id, Status: grypedb.VulnerabilityActive, ProviderID: i.provider.Provider,
		Provider: provider.Model(i.provider), BlobValue: blob,
	}
	return i.write(transformers.NewEntries(append([]any{vulnerability}, handles...)...)...)
}

// trivyDetails is the entry of Trivy's database for a vulnerability.
type trivyDetails struct {
	LastModifiedDate string
	Severity         string
	VendorSeverity   map[string]int
}

// severity returns the severity as Trivy chooses it: that of the package, then that of the publisher of the advisory,
// then others. Empty: it is unknown.
func (d *trivyDetails) severity(ofPackage int, vendor string) string {
	number := cmp.Or(ofPackage, d.VendorSeverity[vendor], d.VendorSeverity["ghsa"], d.VendorSeverity["nvd"],
		d.VendorSeverity["redhat"],
		slices.Index(trivySeverities, strings.ToLower(d.Severity)))
	if number < 0 || number >= len(trivySeverities) {
		return ""
	}
	return trivySeverities[number]
}

// rules converts the versions of an entry to grype's rules.
func (a *trivyAdvisory) rules(e ecosystem) ([]grypedb.Range, error) {
	if e.release != "" {
		fixed := []string{a.FixedVersion}
		for _, entry := range a.Entries { // entries that differ by processor architecture
			fixed = append(fixed, entry.FixedVersion)
		}
		fixed = slices.DeleteFunc(fixed, func(v string) bool { return v == "" })
		if len(fixed) == 0 {
			return []grypedb.Range{{Fix: &grypedb.Fix{State: grypedb.NotFixedStatus}}}, nil
		}
		slices.Sort(fixed)
		var rules []grypedb.Range
		for _, v := range slices.Compact(fixed) {
			rule, err := window{until: v}.rule(e.format)
			if err != nil {
				return nil, err
			}
			rules = append(rules, rule)
		}
		return rules, nil
	}
	if len(a.VulnerableVersions) == 0 {
		return rulesOutside(slices.Concat(a.PatchedVersions, a.UnaffectedVersions), e.format)
	}
	var rules []grypedb.Range
	for _, constraint := range a.VulnerableVersions {
		constraint = withoutComma.ReplaceAllString(constraint, "$1, $2")
		if strings.ContainsAny(constraint, "~^*") {
			return nil, fmt.Errorf("the range %q cannot be compared", constraint)
		}
		if _, err := version.GetConstraint(constraint, e.format); err != nil {
			return nil, fmt.Errorf("the range %q cannot be compared: %w", constraint, err)
		}
		rules = append(rules, grypedb.Range{
			Version: grypedb.Version{Type: e.format.String(), Constraint: constraint}, Fix: a.fixOf(constraint),
		})
	}
	return rules, nil
}

// withoutComma matches the space between two comparisons in a range of npm: ">=1.0.0 <1.2.0".
var withoutComma = regexp.MustCompile(`(\w) +([<>])`)

// fixOf returns the patched version that ends a range, or else all patched versions.
func (a *trivyAdvisory) fixOf(constraint string) *grypedb.Fix {
	if len(a.PatchedVersions) == 0 {
		return &grypedb.Fix{State: grypedb.NotFixedStatus}
	}
	patched := strings.Join(a.PatchedVersions, ", ")
	if _, end, ok := strings.Cut(constraint, "<"); ok && slices.Contains(a.PatchedVersions, strings.TrimSpace(end)) {
		patched = end
	}
	return &grypedb.Fix{State: grypedb.FixedStatus, Version: strings.TrimLeft(patched, ">= ")}
}
