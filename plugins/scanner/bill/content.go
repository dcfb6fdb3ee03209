package bill

import (
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/anchore/grype/grype/distro"
	"github.com/anchore/grype/grype/pkg"
	"github.com/anchore/syft/syft/artifact"
	"github.com/anchore/syft/syft/cpe"
	syft "github.com/anchore/syft/syft/pkg"
)

// Format is the version of Content that this scanner writes. It also reads all older ones.
const Format = 1

// Content is the content of a bill. It has only the data that matching needs, because the cluster stores it for every
// artifact.
type Content struct {
	Format int `json:"format"`
	// digests that reports and VEX statements may use for the artifact
	Digests       []string       `json:"digests,omitempty"`
	Names         []string       `json:"names,omitempty"` // references to images
	Distributions []Distribution `json:"distributions,omitempty"`
	Packages      []Package      `json:"packages"`
	// Unread lists files that may contain further packages: "lib/app.jar: not a valid zip file".
	Unread []string `json:"unread,omitempty"`
}

// Gap describes the unread files in a sentence; empty: there are none.
func (c Content) Gap() string {
	switch n := len(c.Unread); n {
	case 0:
		return ""
	case 1:
		return "a file could not be read: " + c.Unread[0]
	default:
		return fmt.Sprintf("%d files could not be read, the first is %s", n, c.Unread[0])
	}
}

// Distribution is a Linux distribution.
type Distribution struct {
	Type     string   `json:"type"` // grype's name: "redhat"
	Version  string   `json:"version,omitempty"`
	Codename string   `json:"codename,omitempty"`
	Like     []string `json:"like,omitempty"`
	Channels []string `json:"channels,omitempty"` // "eus", "esm"
}

// Package is one package in an artifact.
type Package struct {
	Name         string   `json:"name"`
	Version      string   `json:"version"`
	Type         string   `json:"type"`
	Language     string   `json:"language,omitempty"`
	PURL         string   `json:"purl,omitempty"`
	CPEs         []string `json:"cpes,omitempty"`         // only if matching needs them
	Distribution *int     `json:"distribution,omitempty"` // index in Content.Distributions
	Upstreams    []Source `json:"upstreams,omitempty"`
	// Owners are the indexes of packages that installed a file of this one. If the distribution has fixed a
	// vulnerability in an owner, it is fixed here too.
	Owners []int `json:"owners,omitempty"`

	Go   *Go   `json:"go,omitempty"`
	Java *Java `json:"java,omitempty"`
	JVM  *JVM  `json:"jvm,omitempty"`
	RPM  *RPM  `json:"rpm,omitempty"`
	APK  *APK  `json:"apk,omitempty"`
}

// Source is the source package that a package was built from.
type Source struct {
	Name    string `json:"name"`
	Version string `json:"version,omitempty"` // empty: the version of the package
}

// Go has the build information of a module in a Go program.
type Go struct {
	MainModule string              `json:"main,omitempty"`
	Symbols    map[string][]string `json:"symbols,omitempty"` // function names by import path
}

// Java has the metadata of a Java archive.
type Java struct {
	Group    string `json:"group,omitempty"`
	Artifact string `json:"artifact,omitempty"`
	Manifest string `json:"manifest,omitempty"`
}

// JVM is the release of an installed Java runtime.
type JVM struct {
	Runtime  string `json:"runtime,omitempty"`
	Version  string `json:"version,omitempty"`
	Full     string `json:"full,omitempty"`
	Semantic string `json:"semantic,omitempty"`
}

// RPM has the fields of the RPM database.
type RPM struct {
	Epoch  *int    `json:"epoch,omitempty"`
	Module *string `json:"module,omitempty"`
	Arch   string  `json:"arch,omitempty"`
}

// APK has the fields of the APK database.
type APK struct {
	Arch string `json:"arch,omitempty"`
}

// Parse parses the content of a bill.
func Parse(data []byte) (Content, error) {
	var c Content
	if err := json.Unmarshal(data, &c); err != nil {
		return Content{}, fmt.Errorf("the content of the bill is not valid: %w", err)
	}
	if c.Format < 1 || c.Format > Format {
		return Content{}, fmt.Errorf("the content of the bill has format %d, but this scanner supports only formats "+
			"up to %d: upgrade the scanner", c.Format, Format)
	}
	for i := range c.Packages {
		p := &c.Packages[i]
		if p.Distribution != nil && (*p.Distribution < 0 || *p.Distribution >= len(c.Distributions)) {
			return Content{}, fmt.Errorf("package %s refers to distribution %d, which the bill does not have",
				p.Name, *p.Distribution)
		}
		for _, owner := range p.Owners {
			if owner < 0 || owner >= len(c.Packages) {
				return Content{}, fmt.Errorf("package %s refers to package %d, which the bill does not have", p.Name, owner)
			}
		}
	}
	return c, nil
}

// Matchable converts the packages to the type that grype's matchers use.
func (c Content) Matchable() []pkg.Package {
	distributions := make([]*distro.Distro, len(c.Distributions))
	for i, d := range c.Distributions {
		distributions[i] = distro.New(distro.Type(d.Type), d.Version, d.Codename, d.Like...)
		distributions[i].Channels = d.Channels
	}
	packages := make([]pkg.Package, len(c.Packages))
	for i := range c.Packages {
		p := &c.Packages[i]
		packages[i] = pkg.Package{
			ID:       pkg.ID(strconv.Itoa(i)),
			Name:     p.Name,
			Version:  p.Version,
			Type:     syft.Type(p.Type),
			Language: syft.Language(p.Language),
			PURL:     p.PURL,
			Arch:     p.arch(),
			Metadata: p.metadata(),
		}
		if p.Distribution != nil {
			packages[i].Distro = distributions[*p.Distribution]
		}
		for _, text := range p.CPEs {
			if c, err := cpe.New(text, ""); err == nil {
				packages[i].CPEs = append(packages[i].CPEs, c)
			}
		}
		for _, u := range p.Upstreams {
			packages[i].Upstreams = append(packages[i].Upstreams, pkg.UpstreamPackage{Name: u.Name, Version: u.Version})
		}
		for _, owner := range p.Owners {
			if packages[i].RelatedPackages == nil {
				packages[i].RelatedPackages = map[artifact.RelationshipType][]*pkg.Package{}
			}
			packages[i].RelatedPackages[artifact.OwnershipByFileOverlapRelationship] = append(
				packages[i].RelatedPackages[artifact.OwnershipByFileOverlapRelationship], &packages[owner])
		}
	}
	return packages
}

func (p *Package) metadata() any {
	switch {
	case p.Go != nil:
		return pkg.GolangBinMetadata{MainModule: p.Go.MainModule, Symbols: p.Go.Symbols}
	case p.Java != nil:
		return pkg.JavaMetadata{PomGroupID: p.Java.Group, PomArtifactID: p.Java.Artifact, ManifestName: p.Java.Manifest}
	case p.JVM != nil:
		return pkg.JavaVMInstallationMetadata{Release: pkg.JavaVMReleaseMetadata{
			JavaRuntimeVersion: p.JVM.Runtime, JavaVersion: p.JVM.Version, FullVersion: p.JVM.Full,
			SemanticVersion: p.JVM.Semantic,
		}}
	case p.RPM != nil:
		return pkg.RpmMetadata{Epoch: p.RPM.Epoch, ModularityLabel: p.RPM.Module}
	}
	return nil
}

// arch returns the architecture of a package; empty: the advisories of all architectures apply.
func (p *Package) arch() string {
	switch {
	case p.RPM != nil:
		return p.RPM.Arch
	case p.APK != nil:
		return p.APK.Arch
	}
	return ""
}
