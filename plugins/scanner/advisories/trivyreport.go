package advisories

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/instarhq/instar/sdk/scan"
)

// trivyReport has the fields of `trivy image -f json` that the import uses.
type trivyReport struct {
	Created  string `json:"CreatedAt"`
	Metadata struct {
		OS struct {
			Family string
			Ended  bool `json:"EOSL"`
		}
		ImageID     string
		RepoDigests []string
	}
	Results []struct {
		Class           string
		Type            string
		Vulnerabilities []struct {
			ID        string `json:"VulnerabilityID"`
			VendorIDs []string
			Package   string `json:"PkgName"`
			Version   string `json:"InstalledVersion"`
			Fixed     string `json:"FixedVersion"`
			Severity  string
		}
	}
}

// trivyTypes maps Trivy's names of package lists to package types.
var trivyTypes = map[string]string{
	"gobinary": "go-module", "gomod": "go-module",
	"node-pkg": "npm", "npm": "npm", "yarn": "npm", "pnpm": "npm", "bun": "npm",
	"python-pkg": "python", "pip": "python", "pipenv": "python", "poetry": "python", "uv": "python", "conda-pkg": "conda",
	"jar": "java-archive", "pom": "java-archive", "gradle": "java-archive", "sbt": "java-archive",
	"gemspec": "gem", "bundler": "gem",
	"composer": "php-composer", "composer-vendor": "php-composer",
	"rustbinary": "rust-crate", "cargo": "rust-crate",
	"dotnet-core": "dotnet", "nuget": "dotnet", "packages-props": "dotnet",
	"pub": "dart-pub", "hex": "hex", "swift": "swift", "cocoapods": "pod", "conan": "conan",
	"debian": "deb", "ubuntu": "deb",
	"alpine": "apk", "wolfi": "apk", "chainguard": "apk", "minimos": "apk",
	"arch": "alpm",
}

func (i *importing) trivyReport(name string, raw json.RawMessage) error {
	var r trivyReport
	if err := json.Unmarshal(raw, &r); err != nil {
		return i.damaged(name, fmt.Errorf("it is not a report of Trivy: %w", err))
	}
	report := Report{
		Scanner: "trivy", Digests: digests(append(r.Metadata.RepoDigests, r.Metadata.ImageID)...), At: timestamp(r.Created),
	}
	if len(report.Digests) == 0 {
		return fmt.Errorf("%s: %w", name, errNoDigest)
	}
	i.formats["trivy-report"] = true
	for _, result := range r.Results {
		var t string
		switch result.Class {
		case "os-pkgs":
			t = trivyTypes[result.Type]
			if t == "" {
				t = "rpm"
			}
			if !r.Metadata.OS.Ended { // a distribution after its end of life gets no new advisories
				report.Covers = append(report.Covers, systems...)
			}
		case "lang-pkgs":
			t = trivyTypes[result.Type]
			if t == "" {
				t = result.Type
			}
			report.Covers = append(report.Covers, t)
		default:
			continue
		}
		for _, found := range result.Vulnerabilities {
			v := scan.Vulnerability{
				Package: found.Package, Version: found.Version, Type: t, Severity: SeverityOf(found.Severity),
			}
			v.ID, v.Aliases = Identify(append([]string{found.ID}, found.VendorIDs...))
			for fixed := range strings.SplitSeq(found.Fixed, ",") {
				fixed = strings.TrimSpace(fixed)
				if fixed != "" {
					v.Fixed = append(v.Fixed, fixed)
				}
			}
			report.Vulnerabilities = append(report.Vulnerabilities, v)
		}
	}
	i.report(report)
	return nil
}
