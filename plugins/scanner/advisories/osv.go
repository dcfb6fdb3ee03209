package advisories

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anchore/grype/grype/db/processors"
	"github.com/anchore/grype/grype/db/provider"
	grypedb "github.com/anchore/grype/grype/db/v6"
	"github.com/anchore/grype/grype/db/v6/build/transformers"
	"github.com/anchore/grype/grype/db/v6/build/transformers/osv"
	"github.com/anchore/grype/grype/db/v6/name"
)

// osvRecord has the fields of a record that matching needs: https://ossf.github.io/osv-schema
type osvRecord struct {
	ID        string        `json:"id"`
	Modified  string        `json:"modified"`
	Published string        `json:"published"`
	Withdrawn string        `json:"withdrawn"`
	Aliases   []string      `json:"aliases"`
	Upstream  []string      `json:"upstream"`
	Related   []string      `json:"related"`
	Severity  []osvSeverity `json:"severity"`
	Affected  []osvAffected `json:"affected"`
	Specific  osvSpecific   `json:"database_specific"`
}

type osvSeverity struct {
	Type  string `json:"type"`
	Score string `json:"score"`
}

// osvSpecific has the fields that some databases add.
type osvSpecific struct {
	Severity json.RawMessage `json:"severity"` // GitHub: "HIGH"; other databases write any type
	Urgency  string          `json:"urgency"`  // Debian
	Module   string          `json:"rpm_modularity"`
}

type osvAffected struct {
	Package struct {
		Ecosystem string `json:"ecosystem"`
		Name      string `json:"name"`
	} `json:"package"`
	Severity  []osvSeverity `json:"severity"`
	Ranges    []osvRange    `json:"ranges"`
	Versions  []loose       `json:"versions"`
	Ecosystem osvSpecific   `json:"ecosystem_specific"`
}

type osvRange struct {
	Type   string     `json:"type"`
	Events []osvEvent `json:"events"`
}

type osvEvent struct {
	Introduced loose `json:"introduced"`
	Fixed      loose `json:"fixed"`
	Last       loose `json:"last_affected"`
	Limit      loose `json:"limit"`
}

// loose is a version that may be a JSON number, because some databases write 0 instead of "0".
type loose string

func (l *loose) UnmarshalJSON(data []byte) error {
	var text string
	if err := json.Unmarshal(data, &text); err == nil {
		*l = loose(strings.TrimSpace(text))
		return nil
	}
	var number json.Number
	if err := json.Unmarshal(data, &number); err != nil {
		return fmt.Errorf("%s is not a version", data)
	}
	*l = loose(number)
	return nil
}

// osvProcessor is grype's reader for databases with special records.
var osvProcessor = processors.NewV2OSVProcessor(osv.Transform)

func (i *importing) osv(raw json.RawMessage) error {
	var r osvRecord
	i.told.Records++
	if err := json.Unmarshal(raw, &r); err != nil {
		var named struct {
			ID string `json:"id"`
		}
		_ = json.Unmarshal(raw, &named) // only for the error message
		i.unreadable(named.ID, "", "", err)
		return nil
	}
	i.changed(timestamp(r.Modified))
	if r.Withdrawn != "" {
		return nil
	}
	if prefix, _, _ := strings.Cut(r.ID, "-"); slices.Contains([]string{"GO", "BIT", "CGA", "ROOT", "ALSA"}, prefix) {
		entries, err := osvProcessor.Process(bytes.NewReader(raw), i.provider)
		if err != nil {
			i.unreadable(r.ID, "", "", err)
			return nil
		}
		// For AlmaLinux, grype uses advisories only as corrections to those of Red Hat. Without those of Red Hat, they must
		// also work alone.
		if err := i.write(entries...); err != nil || prefix != "ALSA" {
			return err
		}
	}
	return i.affected(&r)
}

// about is what several affected packages of a record have in common. The database has one entry for each about.
type about struct {
	name     string // of the vulnerability
	severity string
}

func (i *importing) affected(r *osvRecord) error {
	packages := map[about][]any{}
	var order []about
	for n := range r.Affected {
		a := &r.Affected[n]
		if a.Package.Name == "" {
			continue // source code without a package manager
		}
		e, err := ecosystemOf(a.Package.Ecosystem)
		if err != nil {
			i.unreadable(r.ID, "-", a.Package.Name, err)
			continue
		}
		if e.none {
			continue
		}
		ranges, err := a.constraints(e)
		if err != nil {
			i.unreadable(r.ID, e.pkg, name.Normalize(a.Package.Name, e.pkg), err)
		}
		handles, err := i.handles(a, e, ranges, cvesOf(r.Aliases))
		if err != nil {
			return err
		}
		if base, pro := e.withoutPro(); pro && !r.has(base, a.Package.Name) {
			more, err := i.handles(a, base, withoutFixes(ranges), cvesOf(r.Aliases))
			if err != nil {
				return err
			}
			handles = append(handles, more...)
		}
		if len(handles) == 0 {
			continue
		}
		for _, vulnerability := range r.names(e) {
			key := about{name: vulnerability, severity: severityOf(r, a)}
			if _, ok := packages[key]; !ok {
				order = append(order, key)
			}
			packages[key] = append(packages[key], handles...)
		}
	}
	for _, key := range order {
		if err := i.write(transformers.NewEntries(append([]any{i.vulnerability(r, key)},
			packages[key]...)...)...); err != nil {
			return err
		}
	}
	return nil
}

// has reports whether a record names a package of an ecosystem.
func (r *osvRecord) has(e ecosystem, pkg string) bool {
	return slices.ContainsFunc(r.Affected, func(a osvAffected) bool {
		if a.Package.Name != pkg {
			return false
		}
		other, err := ecosystemOf(a.Package.Ecosystem)
		return err == nil && other == e
	})
}

// names returns the names of a record in the database. An advisory of a distribution can have several vulnerabilities,
// and each must be found by its own id.
func (r *osvRecord) names(e ecosystem) []string {
	if e.release == "" {
		return []string{r.ID}
	}
	cves := cvesOf(append(slices.Clone(r.Aliases), r.Upstream...))
	if len(cves) == 0 {
		cves = cvesOf(r.Related)
	}
	if len(cves) == 0 {
		return []string{r.ID}
	}
	return cves
}

func cvesOf(ids []string) []string {
	var cves []string
	for _, id := range ids {
		if strings.HasPrefix(strings.ToUpper(id), "CVE-") && !slices.Contains(cves, id) {
			cves = append(cves, id)
		}
	}
	return cves
}

func (i *importing) vulnerability(r *osvRecord, key about) grypedb.VulnerabilityHandle {
	modified, published := timestamp(r.Modified), timestamp(r.Published)
	aliases := slices.Clone(r.Aliases)
	if key.name != r.ID { // one of several
		aliases = []string{r.ID}
	}
	blob := &grypedb.VulnerabilityBlob{ID: key.name, Aliases: aliases}
	switch scheme, value, _ := strings.Cut(key.severity, " "); {
	case value == "":
	case scheme == "word":
		blob.Severities = []grypedb.Severity{{Scheme: grypedb.SeveritySchemeCHMLN, Value: value, Rank: 1}}
	default:
		blob.Severities = []grypedb.Severity{
			{Scheme: grypedb.SeveritySchemeCVSS, Value: grypedb.CVSSSeverity{Vector: value, Version: scheme}, Rank: 1},
		}
	}
	return grypedb.VulnerabilityHandle{
		Name: key.name, Status: grypedb.VulnerabilityActive, ModifiedDate: &modified, PublishedDate: &published,
		ProviderID: i.provider.Provider, Provider: provider.Model(i.provider), BlobValue: blob,
	}
}

// handles returns the rules for a package. Each range has its own rule, so that a finding names only the fix of its
// range.
func (i *importing) handles(a *osvAffected, e ecosystem, ranges []grypedb.Range, cves []string) ([]any, error) {
	p := grypedb.Package{Name: name.Normalize(a.Package.Name, e.pkg), Ecosystem: string(e.pkg)}
	var release *grypedb.OperatingSystem
	if e.release != "" && len(ranges) > 0 {
		var err error
		release, err = i.release(e.release)
		if err != nil {
			return nil, err
		}
	}
	var qualifiers *grypedb.PackageQualifiers
	if module := a.Ecosystem.Module; module != "" {
		qualifiers = &grypedb.PackageQualifiers{RpmModularity: &module}
	}
	var handles []any
	for _, rule := range ranges {
		named, system := p, release
		if release != nil {
			system = new(*release) // a copy, because the writer changes it
		}
		handles = append(handles, grypedb.AffectedPackageHandle{
			Package: &named, OperatingSystem: system,
			BlobValue: &grypedb.PackageBlob{CVEs: cves, Ranges: []grypedb.Range{rule}, Qualifiers: qualifiers},
		})
	}
	return handles, nil
}

// severityOf returns "word high", or the CVSS version followed by the vector.
func severityOf(r *osvRecord, a *osvAffected) string {
	var word string
	for _, specific := range []osvSpecific{a.Ecosystem, r.Specific} {
		if word == "" && json.Unmarshal(specific.Severity, &word) != nil {
			word = ""
		}
		if word == "" {
			word = specific.Urgency
		}
	}
	for _, s := range slices.Concat(a.Severity, r.Severity) {
		if word == "" && !strings.HasPrefix(s.Type, "CVSS") {
			word = s.Score // Ubuntu's own severity
		}
	}
	word = strings.ToLower(strings.TrimSpace(word))
	switch word {
	case "critical", "high", "medium", "low", "negligible":
		return "word " + word
	case "moderate", "important":
		return "word " + map[string]string{"moderate": "medium", "important": "high"}[word]
	case "unimportant":
		return "word negligible"
	}
	if strings.HasPrefix(r.ID, "MAL-") { // malicious packages have no rating
		return "word critical"
	}
	var best string
	for _, s := range slices.Concat(a.Severity, r.Severity) {
		vector, ok := strings.CutPrefix(s.Score, "CVSS:")
		version, _, cut := strings.Cut(vector, "/")
		if ok && cut && (best == "" || strings.HasPrefix(version, "3")) { // prefer version 3, which most ratings use
			best = version + " " + s.Score
		}
	}
	return best
}

// timestamp parses a time. It returns the zero time if the text is not valid.
func timestamp(text string) time.Time {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", time.DateTime, time.DateOnly} {
		if at, err := time.Parse(layout, text); err == nil {
			return at.UTC()
		}
	}
	return time.Time{}
}

var errNoVersions = errors.New("it does not name any versions")
