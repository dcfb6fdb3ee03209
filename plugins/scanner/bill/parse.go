package bill

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	cyclonedx "github.com/CycloneDX/cyclonedx-go"
	"github.com/anchore/grype/grype/pkg"
	"github.com/anchore/syft/syft/format"
	syftpkg "github.com/anchore/syft/syft/pkg"
	"github.com/anchore/syft/syft/sbom"
	"github.com/package-url/packageurl-go"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/instarhq/instar/plugins/scanner/attestation"
)

// parse reads a bill of materials of another program. PowerShell may have stored it as UTF-16, GitHub's API wraps it in
// an object, and cosign in an attestation.
func parse(file string, config pkg.ProviderConfig) ([]pkg.Package, pkg.Context, *sbom.SBOM, error) {
	fail := func(err error) ([]pkg.Package, pkg.Context, *sbom.SBOM, error) { return nil, pkg.Context{}, nil, err }
	f, err := os.Open(file)
	if err != nil {
		return fail(err)
	}
	defer f.Close() //nolint:errcheck // opened for reading
	data, err := io.ReadAll(transform.NewReader(f, unicode.BOMOverride(encoding.Nop.NewDecoder())))
	if err != nil {
		return fail(err)
	}
	var wrapped struct {
		Bill json.RawMessage `json:"sbom"`
	}
	if json.Unmarshal(data, &wrapped) == nil && len(wrapped.Bill) > 0 {
		data = wrapped.Bill
	}
	for _, document := range attestation.Predicates(data) {
		if id, _ := format.Identify(bytes.NewReader(document)); id != "" {
			data = document
			break
		}
	}
	packages, context, inventory, err := pkg.ProvideFromReader(bytes.NewReader(withAllPackages(data)), config)
	if err != nil {
		return fail(explain(data, err))
	}
	for i := range packages {
		packages[i].Name = plainName(&packages[i])
		followPURL(&packages[i])
	}
	return packages, context, inventory, nil
}

// explain names the cause for which syft has not recognised a document, if it is empty or damaged JSON.
func explain(data []byte, err error) error {
	text := bytes.TrimSpace(data)
	if len(text) == 0 {
		return errors.New("it is empty")
	}
	var syntax *json.SyntaxError
	if text[0] == '{' && errors.As(json.Unmarshal(data, &struct{}{}), &syntax) {
		return fmt.Errorf("line %d is not valid JSON: %w", 1+bytes.Count(data[:syntax.Offset], []byte("\n")), syntax)
	}
	return err
}

// plainName returns the name of a package without the ecosystem that GitHub adds: "npm:lodash".
func plainName(p *pkg.Package) string {
	switch p.Type {
	case syftpkg.NpmPkg, syftpkg.PythonPkg, syftpkg.GoModulePkg, syftpkg.GemPkg, syftpkg.DotnetPkg,
		syftpkg.PhpComposerPkg, syftpkg.RustPkg, syftpkg.JavaPkg:
		if prefix, name, ok := strings.Cut(p.Name, ":"); ok &&
			slices.Contains([]string{"npm", "pip", "go", "rubygems", "nuget", "composer", "rust", "maven"}, prefix) {
			return name
		}
	}
	return p.Name
}

// followPURL takes the name and a missing version of a package from its package URL. CycloneDX and SPDX allow any text
// as the name, such as a title or the name of a file, and no advisory would match that.
func followPURL(p *pkg.Package) {
	purl, err := packageurl.FromString(p.PURL)
	if err != nil {
		return
	}
	if purl.Version != "" && !IsVersion(p.Version) {
		p.Version = purl.Version
	}
	name := purl.Name
	switch purl.Type {
	case packageurl.TypeNPM, packageurl.TypeComposer:
		name = path.Join(purl.Namespace, name)
	case packageurl.TypeGolang:
		if strings.Contains(p.Name, "/") {
			return // the URL has the path in lower case, or only a part of it
		}
		name = path.Join(purl.Namespace, name)
	case packageurl.TypePyPi, packageurl.TypeGem, packageurl.TypeNuget, packageurl.TypeCargo, packageurl.TypeDebian,
		packageurl.TypeRPM, packageurl.TypeApk:
	default:
		return
	}
	if plain := strings.NewReplacer("_", "-", ".", "-"); !strings.EqualFold(plain.Replace(name), plain.Replace(p.Name)) {
		p.Name = name
	}
}

// IsVersion reports whether a text is one version. Bills also have ranges, and words for an unknown version.
func IsVersion(text string) bool {
	return !slices.Contains([]string{"", "unknown", "(devel)", "noassertion", "none", "latest"}, strings.ToLower(text)) &&
		!strings.ContainsAny(text[:1], "^~=") && !strings.ContainsAny(text, "<>*|") && !strings.HasSuffix(text, ".x")
}

// withAllPackages returns a CycloneDX document in which runtimes and files with a package URL are libraries, because
// syft ignores their types. It returns other documents unchanged.
func withAllPackages(data []byte) []byte {
	var bom cyclonedx.BOM
	syntax := cyclonedx.BOMFileFormatJSON
	if bytes.HasPrefix(bytes.TrimSpace(data), []byte("<")) {
		syntax = cyclonedx.BOMFileFormatXML
	}
	if cyclonedx.NewBOMDecoder(bytes.NewReader(data), syntax).Decode(&bom) != nil || !makeLibraries(bom.Components) {
		return data
	}
	var changed bytes.Buffer
	if cyclonedx.NewBOMEncoder(&changed, syntax).Encode(&bom) != nil {
		return data
	}
	return changed.Bytes()
}

func makeLibraries(components *[]cyclonedx.Component) (changed bool) {
	if components == nil {
		return false
	}
	ignored := []cyclonedx.ComponentType{
		cyclonedx.ComponentTypePlatform, cyclonedx.ComponentTypeFile, cyclonedx.ComponentTypeDeviceDriver,
	}
	for i := range *components {
		c := &(*components)[i]
		if slices.Contains(ignored, c.Type) && (c.PackageURL != "" || c.CPE != "") {
			c.Type, changed = cyclonedx.ComponentTypeLibrary, true
		}
		changed = makeLibraries(c.Components) || changed
	}
	return changed
}
