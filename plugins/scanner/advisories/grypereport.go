package advisories

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/sdk/scan"
)

// systems are the package types of distributions.
var systems = []string{"deb", "rpm", "apk", "alpm", "portage"}

// grypeReport has the fields of `grype -o json` that the import uses.
type grypeReport struct {
	Matches []struct {
		Vulnerability struct {
			ID       string `json:"id"`
			Severity string `json:"severity"`
			Fix      struct {
				Versions []string `json:"versions"`
			} `json:"fix"`
			Exploited []struct {
				Due string `json:"dueDate"`
			} `json:"knownExploited"`
		} `json:"vulnerability"`
		Related []struct {
			ID string `json:"id"`
		} `json:"relatedVulnerabilities"`
		Artifact struct {
			Name    string `json:"name"`
			Version string `json:"version"`
			Type    string `json:"type"`
		} `json:"artifact"`
	} `json:"matches"`
	Source struct {
		Type   string          `json:"type"`
		Target json.RawMessage `json:"target"`
	} `json:"source"`
	Distro struct {
		Name string `json:"name"`
	} `json:"distro"`
	Descriptor struct {
		Version   string `json:"version"`
		Timestamp string `json:"timestamp"`
		DB        struct {
			Built     string                     `json:"built"` // until version 0.87
			Status    struct{ Built string }     `json:"status"`
			Providers map[string]json.RawMessage `json:"providers"`
		} `json:"db"`
	} `json:"descriptor"`
}

func (i *importing) grypeReport(name string, raw json.RawMessage) error {
	var r grypeReport
	if err := json.Unmarshal(raw, &r); err != nil {
		return i.damaged(name, fmt.Errorf("it is not a report of Grype: %w", err))
	}
	var target struct {
		ID       string   `json:"imageID"`
		Manifest string   `json:"manifestDigest"`
		Digests  []string `json:"repoDigests"`
	}
	if r.Source.Type == "image" {
		if err := json.Unmarshal(r.Source.Target, &target); err != nil {
			return i.damaged(name, fmt.Errorf("it is not a report of Grype: %w", err))
		}
	}
	report := Report{
		Scanner: "grype " + r.Descriptor.Version, Digests: digests(append(target.Digests, target.ID, target.Manifest)...),
	}
	if len(report.Digests) == 0 {
		return fmt.Errorf("%s: %w", name, errNoDigest)
	}
	i.formats["grype-report"] = true
	for _, built := range []string{r.Descriptor.DB.Built, r.Descriptor.DB.Status.Built, r.Descriptor.Timestamp} {
		if report.At.IsZero() {
			report.At = timestamp(built) // the report is as old as the database of the scan
		}
	}
	report.Covers = r.covers()
	for _, m := range r.Matches {
		ids := []string{m.Vulnerability.ID}
		for _, related := range m.Related {
			ids = append(ids, related.ID)
		}
		v := scan.Vulnerability{
			Package: m.Artifact.Name, Version: m.Artifact.Version, Type: m.Artifact.Type,
			Fixed: m.Vulnerability.Fix.Versions, Severity: SeverityOf(m.Vulnerability.Severity),
			Exploited: len(m.Vulnerability.Exploited) > 0,
		}
		v.ID, v.Aliases = Identify(ids)
		for _, e := range m.Vulnerability.Exploited {
			if due := timestamp(e.Due); v.ExploitedDue.IsZero() || due.Before(v.ExploitedDue) {
				v.ExploitedDue = due
			}
		}
		report.Vulnerabilities = append(report.Vulnerabilities, v)
	}
	i.report(report)
	return nil
}

// covers returns the package types with advisories in Grype's database.
func (r *grypeReport) covers() []string {
	has := func(provider string) bool { _, ok := r.Descriptor.DB.Providers[provider]; return ok }
	var covers []string
	if has("github") {
		covers = append(covers, "npm", "python", "java-archive", "gem", "go-module", "dotnet", "php-composer",
			"rust-crate", "hex", "dart-pub", "swift", "github-action")
	}
	if has("nvd") {
		covers = append(covers, "binary")
	}
	provider := strings.ToLower(r.Distro.Name)
	switch provider {
	case "centos", "rocky", "almalinux", "redhat":
		provider = "rhel"
	case "amzn", "amazonlinux":
		provider = "amazon"
	case "ol", "oraclelinux":
		provider = "oracle"
	case "opensuse-leap":
		provider = "sles"
	case "azurelinux":
		provider = "mariner"
	case "raspbian":
		provider = "debian"
	}
	if has(provider) {
		covers = append(covers, systems...)
	}
	return covers
}

var errNoDigest = errors.New("the report has no digest, so it cannot be assigned to an artifact: scan an image by " +
	"its name in a registry, or as an archive")

func (i *importing) report(r Report) {
	i.told.Records += len(r.Vulnerabilities)
	i.changed(r.At)
	i.source.Reports = append(i.source.Reports, r)
}

// digests returns the digests in image references.
func digests(references ...string) []string {
	var out []string
	for _, reference := range references {
		if at := strings.LastIndex(reference, "sha256:"); at >= 0 && !slices.Contains(out, reference[at:]) {
			out = append(out, reference[at:])
		}
	}
	return out
}
