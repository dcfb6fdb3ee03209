package bill

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/anchore/grype/grype/distro"
	"github.com/anchore/grype/grype/matcher"
	"github.com/anchore/grype/grype/pkg"
	"github.com/anchore/syft/syft"
	"github.com/anchore/syft/syft/artifact"
	"github.com/anchore/syft/syft/cataloging"
	"github.com/anchore/syft/syft/cataloging/filecataloging"
	"github.com/anchore/syft/syft/cataloging/pkgcataloging"
	"github.com/anchore/syft/syft/file"
	"github.com/anchore/syft/syft/format/cyclonedxjson"
	syftpkg "github.com/anchore/syft/syft/pkg"
	"github.com/anchore/syft/syft/sbom"
	"github.com/anchore/syft/syft/source"

	"github.com/instarhq/instar/sdk/scan"
)

// Make returns the bill of an artifact.
func Make(kind scan.Kind, path string) (Content, error) {
	packages, context, inventory, err := read(kind, path, cataloging.SymbolScopeAll)
	if err != nil {
		return Content{}, err
	}
	c := content(packages, context, inventory)
	if kind == scan.KindFile {
		addStandardLibrary(&c, path)
	}
	return c, nil
}

// Export writes the bill of an artifact as CycloneDX, for other programs.
func Export(kind scan.Kind, path string, w io.Writer) error {
	_, _, inventory, err := read(kind, path, cataloging.SymbolScopeNone)
	if err != nil {
		return err
	}
	encoder, err := cyclonedxjson.NewFormatEncoderWithConfig(cyclonedxjson.DefaultEncoderConfig())
	if err != nil {
		return err
	}
	return encoder.Encode(w, *inventory)
}

func read(kind scan.Kind, path string, symbols cataloging.SymbolScope) ([]pkg.Package, pkg.Context, *sbom.SBOM, error) {
	fail := func(err error) ([]pkg.Package, pkg.Context, *sbom.SBOM, error) { return nil, pkg.Context{}, nil, err }
	if err := check(kind, path); err != nil {
		return fail(err)
	}
	readable, done, err := outsideRuntime(kind, path)
	if err != nil {
		return fail(err)
	}
	defer done()
	var packages []pkg.Package
	var context pkg.Context
	var inventory *sbom.SBOM
	switch kind {
	case scan.KindBill:
		packages, context, inventory, err = parse(path, config(kind, symbols))
	case scan.KindMachine:
		packages, context, inventory, err = pkg.Provide(string(scan.KindDirectory)+":"+readable, config(kind, symbols))
		if runs, wrong := readKernel(path); wrong == nil {
			packages = withoutOwnModules(runs.alone(packages))
		} else if err == nil {
			err = wrong
		}
	default:
		packages, context, inventory, err = readArtifact(kind, readable, config(kind, symbols))
	}
	switch {
	case err != nil && kind == scan.KindBill:
		return fail(fmt.Errorf("%s is not a bill of materials in CycloneDX, SPDX or syft's JSON: %w", path, err))
	case err != nil:
		return fail(fmt.Errorf("cannot read %s as %s: %w", path, kind, err))
	case kind == scan.KindBill && len(packages) == 0:
		return fail(fmt.Errorf("%s lists no packages", path))
	}
	return packages, context, inventory, nil
}

// readArtifact returns the packages of an artifact. The inventory's unknowns have all that was not opened.
func readArtifact(
	kind scan.Kind, path string, options pkg.ProviderConfig,
) ([]pkg.Package, pkg.Context, *sbom.SBOM, error) {
	gaps := unopened{}
	options.SBOMOptions.WithCatalogers(pkgcataloging.NewAlwaysEnabledCatalogerReference(gaps))
	packages, context, inventory, err := pkg.Provide(string(kind)+":"+path, options)
	if err != nil {
		return nil, context, nil, err
	}

	if kind == scan.KindDirectory {
		err = gaps.addClosedDirectories(path)
	}
	gaps.addTo(inventory)
	return withInstalledKernels(packages), context, inventory, err
}

func check(kind scan.Kind, path string) error {
	switch kind {
	case scan.KindDirectory, scan.KindFile, scan.KindDockerArchive, scan.KindOCIArchive, scan.KindBill, scan.KindMachine:
	default:
		return fmt.Errorf("%q is not a kind of artifact: it is dir, file, docker-archive, oci-archive, sbom or machine", kind)
	}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s does not exist", path)
	case err != nil:
		return err
	case isDirectory(kind) && !info.IsDir():
		return fmt.Errorf("%s is not a directory", path)
	case !isDirectory(kind) && info.IsDir():
		return fmt.Errorf("%s is a directory, not a file", path)
	}
	return nil
}

func isDirectory(kind scan.Kind) bool { return kind == scan.KindDirectory || kind == scan.KindMachine }

// config is the configuration of grype's own command, so that both find the same packages. There are three differences.
// Packages without a version are kept, because they make an artifact unknown instead of clean. In directories, syft
// also searches for installed packages and not only for declared dependencies, because instances run the installed
// ones. Workflows of GitHub are left out: many libraries contain theirs, but no instance runs them.
func config(kind scan.Kind, symbols cataloging.SymbolScope) pkg.ProviderConfig {
	options := syft.DefaultCreateSBOMConfig()
	if isDirectory(kind) || kind == scan.KindFile {
		options.CatalogerSelection = options.CatalogerSelection.WithDefaults(pkgcataloging.DirectoryTag,
			pkgcataloging.ImageTag, filecataloging.FileTag)
	}
	options.CatalogerSelection = options.CatalogerSelection.WithRemovals("github-actions")
	if kind == scan.KindMachine { // its only programs are those of instar
		// The scanner contains the marker by which it recognises .NET programs, and would count as a damaged one.
		options.CatalogerSelection = options.CatalogerSelection.WithRemovals("dotnet")
		options = options.WithParallelism(1) // several large programs at a time could exceed the memory limit of a small node
	}
	options.Packages.Golang = options.Packages.Golang.WithCaptureSymbols(symbols)
	options.Packages.LinuxKernel.CatalogModules = false // advisories name the kernel, and many modules have no version
	options.Compliance.MissingVersion = cataloging.ComplianceActionStub
	return pkg.ProviderConfig{
		SyftProviderConfig: pkg.SyftProviderConfig{SBOMOptions: options},
		SynthesisConfig:    pkg.SynthesisConfig{Distro: pkg.DistroConfig{FixChannels: distro.DefaultFixChannels()}},
	}
}

func content(packages []pkg.Package, context pkg.Context, inventory *sbom.SBOM) Content {
	c := Content{Format: Format, Packages: make([]Package, len(packages))}
	c.Digests, c.Names = identity(context.Source)
	index := make(map[pkg.ID]int, len(packages))
	for i := range packages {
		index[packages[i].ID] = i
	}
	distributions := map[string]int{}
	for i := range packages {
		p := &packages[i]
		out := Package{Name: p.Name, Version: p.Version, Type: string(p.Type), Language: string(p.Language), PURL: p.PURL}
		if p.Distro != nil {
			d := Distribution{
				Type: string(p.Distro.Type), Version: p.Distro.Version, Codename: p.Distro.Codename,
				Like: p.Distro.IDLike, Channels: p.Distro.Channels,
			}
			key := fmt.Sprint(d)
			at, ok := distributions[key]
			if !ok {
				at = len(c.Distributions)
				distributions[key] = at
				c.Distributions = append(c.Distributions, d)
			}
			out.Distribution = &at
		}
		if matchedByCPE(p.Type) {
			for _, c := range p.CPEs {
				out.CPEs = append(out.CPEs, c.Attributes.BindToFmtString())
			}
		}
		for _, u := range p.Upstreams {
			out.Upstreams = append(out.Upstreams, Source{Name: u.Name, Version: u.Version})
		}
		for _, owner := range p.RelatedPackages[artifact.OwnershipByFileOverlapRelationship] {
			if at, ok := index[owner.ID]; ok {
				out.Owners = append(out.Owners, at)
			}
		}
		out.setMetadata(p.Metadata)
		out.setArch(p.Type, p.Arch)
		c.Packages[i] = out
	}
	if inventory != nil {
		c.Unread = unread(inventory.Artifacts.Unknowns)
	}
	return c
}

func (p *Package) setMetadata(metadata any) {
	switch m := metadata.(type) {
	case pkg.GolangBinMetadata:
		p.Go = &Go{MainModule: m.MainModule, Symbols: declared(m.Symbols)}
	case pkg.JavaMetadata:
		p.Java = &Java{Group: m.PomGroupID, Artifact: m.PomArtifactID, Manifest: m.ManifestName}
	case pkg.JavaVMInstallationMetadata:
		p.JVM = &JVM{
			Runtime: m.Release.JavaRuntimeVersion, Version: m.Release.JavaVersion, Full: m.Release.FullVersion,
			Semantic: m.Release.SemanticVersion,
		}
	case pkg.RpmMetadata:
		p.RPM = &RPM{Epoch: m.Epoch, Module: m.ModularityLabel}
	}
}

// setArch keeps the architecture of a package. The format of bills has one only for RPM and APK.
func (p *Package) setArch(kind syftpkg.Type, arch string) {
	switch {
	case arch == "":
	case kind == syftpkg.RpmPkg:
		p.RPM = cmp.Or(p.RPM, &RPM{})
		p.RPM.Arch = arch
	case kind == syftpkg.ApkPkg:
		p.APK = &APK{Arch: arch}
	}
}

// closure matches the names that the compiler gives to anonymous functions.
var closure = regexp.MustCompile(`(^|\.)(func|gowrap|deferwrap)\d`)

// declared removes functions that no advisory can name. It keeps the import paths, because an advisory may be about a
// whole package.
func declared(symbols map[string][]string) map[string][]string {
	for path, names := range symbols {
		symbols[path] = slices.DeleteFunc(names, closure.MatchString)
	}
	return symbols
}

// withMatcher are the package types that grype matches by name. It matches others by CPE.
var withMatcher = func() map[syftpkg.Type]bool {
	types := map[syftpkg.Type]bool{}
	for _, m := range matcher.NewDefaultMatchers(matcher.Config{}) {
		for _, t := range m.PackageTypes() {
			types[t] = true
		}
	}
	return types
}()

func matchedByCPE(t syftpkg.Type) bool { return t == syftpkg.ApkPkg || !withMatcher[t] }

// identity returns the digests and references by which reports may name an artifact.
func identity(from *source.Description) (digests, names []string) {
	if from == nil {
		return nil, nil
	}
	add := func(digest string) {
		if _, digest, ok := strings.Cut(digest, "@"); ok {
			digests = append(digests, digest)
		} else if digest != "" {
			digests = append(digests, digest)
		}
	}
	switch m := from.Metadata.(type) {
	case source.ImageMetadata:
		add(m.ID)
		add(m.ManifestDigest)
		for _, digest := range m.RepoDigests {
			add(digest)
		}
		names = slices.Concat(m.Tags, m.RepoDigests)
	case source.FileMetadata:
		for _, digest := range m.Digests {
			if digest.Algorithm == "sha256" || digest.Algorithm == "sha-256" {
				add("sha256:" + digest.Value)
			}
		}
	}
	slices.Sort(digests)
	return slices.Compact(digests), names
}

// unread returns the files of package formats that syft could not read.
func unread(files map[file.Coordinates][]string) []string {
	var out []string
	for _, at := range slices.SortedFunc(maps.Keys(files), func(a, b file.Coordinates) int {
		return cmp.Compare(a.RealPath, b.RealPath)
	}) {
		out = append(out, fmt.Sprintf("%.300s: %.500s", at.RealPath, strings.Join(files[at], "; ")))
	}
	const most = 20
	if len(out) > most {
		out = append(out[:most], fmt.Sprintf("and %d more files", len(out)-most))
	}
	return out
}
