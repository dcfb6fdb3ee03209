package advisories

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/anchore/grype/grype/db/processors"
	grypedb "github.com/anchore/grype/grype/db/v6"
	"github.com/anchore/grype/grype/db/v6/build/transformers"
	"github.com/anchore/grype/grype/db/v6/build/transformers/os"
	"github.com/anchore/grype/grype/version"
	syftpkg "github.com/anchore/syft/syft/pkg"
)

// ecosystem is the kind or distribution of a package.
type ecosystem struct {
	pkg     syftpkg.Type
	format  version.Format
	release string // "debian:12", of distributions
	none    bool   // packages that bills never contain
}

// languages are the ecosystems of OSV that are not distributions.
var languages = map[string]ecosystem{
	"npm":            {pkg: syftpkg.NpmPkg, format: version.SemanticFormat},
	"PyPI":           {pkg: syftpkg.PythonPkg, format: version.PythonFormat},
	"Go":             {pkg: syftpkg.GoModulePkg, format: version.GolangFormat},
	"crates.io":      {pkg: syftpkg.RustPkg, format: version.SemanticFormat},
	"Maven":          {pkg: syftpkg.JavaPkg, format: version.MavenFormat},
	"NuGet":          {pkg: syftpkg.DotnetPkg, format: version.SemanticFormat},
	"RubyGems":       {pkg: syftpkg.GemPkg, format: version.GemFormat},
	"Packagist":      {pkg: syftpkg.PhpComposerPkg, format: version.SemanticFormat},
	"Pub":            {pkg: syftpkg.DartPubPkg, format: version.SemanticFormat},
	"Hex":            {pkg: syftpkg.HexPkg, format: version.SemanticFormat},
	"SwiftURL":       {pkg: syftpkg.SwiftPkg, format: version.SemanticFormat},
	"GitHub Actions": {pkg: syftpkg.GithubActionPkg, format: version.SemanticFormat},
	"Hackage":        {pkg: syftpkg.HackagePkg, format: version.SemanticFormat},
	"ConanCenter":    {pkg: syftpkg.ConanPkg, format: version.SemanticFormat},
	"CRAN":           {pkg: syftpkg.Rpkg, format: version.UnknownFormat},
	// Grype's own reader reads these.
	"Bitnami": {none: true}, "Wolfi": {none: true}, "Chainguard": {none: true}, "Root": {none: true},
	// Source code, and packages that cannot run in instances.
	"": {none: true}, "GIT": {none: true}, "OSS-Fuzz": {none: true}, "Linux": {none: true}, "Android": {none: true},
	"VSCode": {none: true},
}

// enterprise matches the release in SUSE's product names, such as "Linux Enterprise Server 15 SP5-LTSS".
var enterprise = regexp.MustCompile(`^Linux Enterprise .*?\b(\d+)(?: SP(\d+))?\b`)

// ecosystemOf parses an ecosystem of OSV.
func ecosystemOf(text string) (ecosystem, error) {
	family, release, _ := strings.Cut(text, ":")
	if e, ok := languages[family]; ok {
		return e, nil
	}
	deb := ecosystem{pkg: syftpkg.DebPkg, format: version.DebFormat}
	rpm := ecosystem{pkg: syftpkg.RpmPkg, format: version.RpmFormat}
	apk := ecosystem{pkg: syftpkg.ApkPkg, format: version.ApkFormat}
	of := func(e ecosystem, id, release string) (ecosystem, error) {
		if release == "" {
			return ecosystem{}, fmt.Errorf("%q does not name a release", text)
		}
		e.release = id + ":" + release
		return e, nil
	}
	switch family {
	case "Debian":
		return of(deb, "debian", release)
	case "Ubuntu":
		if pro, ok := strings.CutPrefix(release, "Pro:"); ok {
			release, _, _ = strings.Cut(pro, ":")
			if release == "" || release[0] < '0' || release[0] > '9' {
				return ecosystem{none: true}, nil // certified variants, which images do not have
			}
			return of(deb, "ubuntu", release+proChannel)
		}
		release, _, _ = strings.Cut(release, ":")
		return of(deb, "ubuntu", release)
	case "Alpine":
		return of(apk, "alpine", strings.TrimPrefix(release, "v"))
	case "Rocky Linux":
		return of(rpm, "rocky", release)
	case "AlmaLinux":
		return of(rpm, "almalinux", release)
	case "Photon OS":
		return of(rpm, "photon", release)
	case "Azure Linux":
		return of(rpm, "azurelinux", release)
	case "Red Hat":
		return redHat(rpm, release, of)
	case "SUSE":
		m := enterprise.FindStringSubmatch(release)
		if m == nil || strings.Contains(release, "Micro") {
			return ecosystem{none: true}, nil
		}
		return of(rpm, "sles", strings.TrimSuffix(m[1]+"."+m[2], "."))
	case "openSUSE":
		if leap, ok := strings.CutPrefix(release, "Leap "); ok {
			return of(rpm, "opensuse-leap", leap)
		}
	}
	return ecosystem{}, fmt.Errorf("the ecosystem %q is not supported", text)
}

// proChannel ends the releases of Ubuntu Pro. Grype applies their rules only to systems with a subscription.
const proChannel = "+esm"

// withoutPro returns the release of Ubuntu that a release of Ubuntu Pro extends; false: e is none.
func (e ecosystem) withoutPro() (base ecosystem, ok bool) {
	e.release, ok = strings.CutSuffix(e.release, proChannel)
	return e, ok
}

// withoutFixes returns rules of Ubuntu Pro for systems without a subscription: the same versions are affected, but they
// get no fix.
func withoutFixes(rules []grypedb.Range) []grypedb.Range {
	out := make([]grypedb.Range, len(rules))
	for n := range rules {
		out[n] = grypedb.Range{Version: rules[n].Version, Fix: &grypedb.Fix{State: grypedb.WontFixStatus}}
	}
	return out
}

// redHat parses ecosystems of Red Hat, which OSV derives from CPEs: "enterprise_linux:9::appstream",
// "rhel_eus:9.2::baseos".
func redHat(rpm ecosystem, product string, of func(ecosystem, string, string) (ecosystem, error)) (ecosystem, error) {
	name, release, _ := strings.Cut(product, ":")
	release, _, _ = strings.Cut(release, ":")
	switch name {
	case "enterprise_linux":
		return of(rpm, "rhel", release)
	case "rhel_eus":
		return of(rpm, "rhel", release+"+eus")
	}
	return ecosystem{none: true}, nil // other products of Red Hat
}

// alma is the distribution name for AlmaLinux's own advisories. With the name "almalinux", grype's matcher would expect
// corrections to the advisories of Red Hat.
const alma = "alma"

// releaseProcessor is grype's reader for advisories of distributions. It also knows the code names of releases.
var releaseProcessor = processors.NewV2OSProcessor(os.Transform)

func (i *importing) release(release string) (*grypedb.OperatingSystem, error) {
	if known, ok := i.releases[release]; ok {
		return known, nil
	}
	type fix struct{ Name, NamespaceName, Version, VersionFormat string }
	var record struct {
		Vulnerability struct {
			Name, NamespaceName string
			FixedIn             []fix
		}
	}
	record.Vulnerability.Name, record.Vulnerability.NamespaceName = "any", release
	record.Vulnerability.FixedIn = []fix{{Name: "any", NamespaceName: release, Version: "1", VersionFormat: "any"}}
	data, err := json.Marshal(record)
	if err != nil {
		return nil, err
	}
	entries, err := releaseProcessor.Process(bytes.NewReader(data), i.provider)
	if err != nil {
		return nil, fmt.Errorf("grype does not know the release %s: %w", release, err)
	}
	for _, entry := range entries {
		related, ok := entry.Data.(transformers.RelatedEntries)
		if !ok {
			continue
		}
		for _, r := range related.Related {
			p, ok := r.(grypedb.AffectedPackageHandle)
			if !ok || p.OperatingSystem == nil {
				continue
			}
			// Red Hat has a row for each minor release, and one for all of them. Use the latter.
			if known := i.releases[release]; known == nil || len(p.OperatingSystem.MinorVersion) < len(known.MinorVersion) {
				i.releases[release] = p.OperatingSystem
			}
		}
	}
	known := i.releases[release]
	if known == nil {
		return nil, errors.New("grype does not know the release " + release)
	}
	if known.ReleaseID == "almalinux" {
		known.Name, known.ReleaseID = alma, alma
	}
	return known, nil
}
