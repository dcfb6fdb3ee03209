package advisories

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	cyclonedx "github.com/CycloneDX/cyclonedx-go"
	"github.com/openvex/go-vex/pkg/vex"
	"github.com/package-url/packageurl-go"
)

// invalid counts a statement that is ignored. Its finding stays.
func (i *importing) invalid(name string, why error) {
	damaged := i.source.Damaged
	i.unreadable(name, "", "", why)
	i.source.Damaged = damaged
}

func (i *importing) openVEX(name string, raw json.RawMessage) error {
	doc, err := vex.Parse(raw)
	if err != nil {
		return i.damaged(name, fmt.Errorf("it is not valid OpenVEX: %w", err))
	}
	i.formats["openvex"] = true
	i.statements(name, *doc)
	return nil
}

// statements returns the valid statements of a document.
func (i *importing) statements(name string, doc vex.VEX) {
	if doc.Timestamp != nil {
		i.changed(doc.Timestamp.UTC())
	}
	if doc.LastUpdated != nil {
		i.changed(doc.LastUpdated.UTC())
	}
	kept := doc.Statements[:0]
	for _, s := range doc.Statements {
		i.told.Records++
		switch err := s.Validate(); {
		case err != nil:
			i.invalid(fmt.Sprintf("%s, %s", name, s.Vulnerability.Name), err)
		case len(s.Products) == 0:
			i.invalid(fmt.Sprintf("%s, %s", name, s.Vulnerability.Name),
				errors.New("it does not name a product, or none with an exact version"))
		default:
			kept = append(kept, s)
		}
	}
	doc.Statements = kept
	if doc.Timestamp == nil { // without a time, the document could not be read again
		doc.Timestamp = cmp.Or(doc.LastUpdated, new(time.Unix(0, 0)))
	}
	i.source.Statements = append(i.source.Statements, doc)
}

func (i *importing) cycloneDX(name string, raw json.RawMessage) error {
	return i.cycloneDecode(name, strings.NewReader(string(raw)), cyclonedx.BOMFileFormatJSON)
}

func (i *importing) cycloneDXML(name string, r io.Reader) error {
	return i.cycloneDecode(name, r, cyclonedx.BOMFileFormatXML)
}

func (i *importing) cycloneDecode(name string, r io.Reader, format cyclonedx.BOMFileFormat) error {
	var bom cyclonedx.BOM
	if err := cyclonedx.NewBOMDecoder(r, format).Decode(&bom); err != nil {
		return i.damaged(name, fmt.Errorf("it is not valid CycloneDX: %w", err))
	}
	if bom.Vulnerabilities == nil || len(*bom.Vulnerabilities) == 0 {
		if i.archive {
			return nil
		}
		return fmt.Errorf("%s is a bill of materials without statements about vulnerabilities", name)
	}
	doc := openVEXOf(&bom)
	if len(doc.Statements) == 0 && !i.archive {
		return fmt.Errorf(
			"%s has findings of a scanner, but no VEX statements: import the report in the scanner's own JSON format", name)
	}
	i.formats["cyclonedx-vex"] = true
	i.statements(name, doc)
	return nil
}

// openVEXOf converts a CycloneDX document to OpenVEX. The statements are about the component that the document
// describes, and apply to its parts only inside that component. Without such a component, they are about the parts
// themselves.
func openVEXOf(bom *cyclonedx.BOM) vex.VEX {
	doc := vex.VEX{Metadata: vex.Metadata{Context: vex.ContextLocator(), ID: bom.SerialNumber}}
	parts := map[string]*cyclonedx.Component{}
	var subject *cyclonedx.Component
	if m := bom.Metadata; m != nil {
		if at := timestamp(m.Timestamp); !at.IsZero() {
			doc.Timestamp = &at
		}
		if m.Authors != nil && len(*m.Authors) > 0 {
			doc.Author = (*m.Authors)[0].Name
		}
		if doc.Author == "" && m.Supplier != nil {
			doc.Author = m.Supplier.Name
		}
		if m.Component != nil {
			subject = m.Component
			collect(parts, &[]cyclonedx.Component{*m.Component})
		}
	}
	collect(parts, bom.Components)
	for _, v := range *bom.Vulnerabilities {
		s, ok := statementOf(&v)
		if !ok {
			continue
		}
		if v.Affects != nil {
			for _, affected := range *v.Affects {
				if p, ok := productOf(affected.Ref, subject, parts); ok {
					s.Products = append(s.Products, limitToVersions(p, &s, &affected, parts)...)
				}
			}
		} else if subject != nil {
			if whole, ok := componentOf(subject); ok {
				s.Products = append(s.Products, vex.Product{Component: whole})
			}
		}
		doc.Statements = append(doc.Statements, s)
	}
	return doc
}

func collect(parts map[string]*cyclonedx.Component, components *[]cyclonedx.Component) {
	if components == nil {
		return
	}
	for n := range *components {
		c := &(*components)[n]
		parts[c.BOMRef] = c
		collect(parts, c.Components)
	}
}

func statementOf(v *cyclonedx.Vulnerability) (vex.Statement, bool) {
	s := vex.Statement{Vulnerability: vex.Vulnerability{Name: vex.VulnerabilityID(v.ID)}}
	if v.Analysis == nil {
		return s, false // a finding without a statement
	}
	if v.References != nil {
		for _, same := range *v.References {
			s.Vulnerability.Aliases = append(s.Vulnerability.Aliases, vex.VulnerabilityID(same.ID))
		}
	}
	for _, text := range []string{v.Analysis.LastUpdated, v.Analysis.FirstIssued, v.Updated} {
		if at := timestamp(text); s.Timestamp == nil && !at.IsZero() {
			s.Timestamp = new(at)
		}
	}
	switch v.Analysis.State {
	case cyclonedx.IASNotAffected, cyclonedx.IASFalsePositive:
		s.Status = vex.StatusNotAffected
		s.ImpactStatement = v.Analysis.Detail
		switch j := v.Analysis.Justification; j {
		case "":
		case cyclonedx.IAJCodeNotPresent:
			s.Justification = vex.VulnerableCodeNotPresent
		case cyclonedx.IAJCodeNotReachable, cyclonedx.IAJRequiresConfiguration, cyclonedx.IAJRequiresDependency,
			cyclonedx.IAJRequiresEnvironment:
			s.Justification = vex.VulnerableCodeNotInExecutePath
		default:
			s.Justification = vex.InlineMitigationsAlreadyExist
		}
		if s.Justification == "" && s.ImpactStatement == "" {
			s.ImpactStatement = strings.ReplaceAll(string(v.Analysis.State), "_", " ")
		}
	case cyclonedx.IASResolved, cyclonedx.IASResolvedWithPedigree:
		s.Status = vex.StatusFixed
	case cyclonedx.IASExploitable:
		s.Status, s.ActionStatement = vex.StatusAffected, vex.NoActionStatementMsg
	default:
		s.Status = vex.StatusUnderInvestigation
	}
	return s, true
}

// productOf returns the component of a reference. A reference may name a part of another document: "urn:cdx:…/1#part".
func productOf(ref string, subject *cyclonedx.Component, parts map[string]*cyclonedx.Component) (vex.Product, bool) {
	part := vex.Component{ID: ref}
	known := strings.HasPrefix(ref, "pkg:")
	if c := parts[ref]; c != nil {
		part, known = componentOf(c)
	} else if _, fragment, ok := strings.Cut(ref, "#"); ok && strings.HasPrefix(ref, "urn:cdx:") {
		if plain, err := url.PathUnescape(fragment); err == nil && parts[fragment] == nil &&
			!strings.HasPrefix(fragment, "pkg:") {
			fragment = plain // a link must encode some characters
		}
		if c := parts[fragment]; c != nil {
			part, known = componentOf(c)
		} else {
			part, known = vex.Component{ID: fragment}, strings.HasPrefix(fragment, "pkg:")
		}
	}
	if !known || subject == nil {
		return vex.Product{Component: part}, known
	}
	whole, ok := componentOf(subject)
	if !ok || subject.BOMRef == ref {
		return vex.Product{Component: whole}, ok
	}
	return vex.Product{Component: whole, Subcomponents: []vex.Subcomponent{{Component: part}}}, true
}

// limitToVersions returns the versions of a product that a statement clears, if it lists versions. A range clears
// nothing, because the rules for comparing versions are not known here. Statements that clear nothing apply to the
// whole product.
func limitToVersions(
	p vex.Product, s *vex.Statement, affected *cyclonedx.Affects, parts map[string]*cyclonedx.Component,
) (products []vex.Product) {
	if affected.Range == nil || len(*affected.Range) == 0 ||
		s.Status != vex.StatusNotAffected && s.Status != vex.StatusFixed {
		return []vex.Product{p}
	}
	id := p.ID
	if len(p.Subcomponents) > 0 {
		id = p.Subcomponents[0].ID
	}
	purl, err := packageurl.FromString(id)
	own := purl.Version
	if c := parts[affected.Ref[strings.LastIndex(affected.Ref, "#")+1:]]; c != nil {
		own = cmp.Or(c.Version, own)
	}
	for _, v := range *affected.Range {
		switch {
		case v.Version == "" || v.Status != "" && v.Status != cyclonedx.VulnerabilityStatusNotAffected:
		case v.Version == own && (err != nil || purl.Version != ""):
			return []vex.Product{p}
		case err == nil && purl.Version == "":
			versioned := purl
			versioned.Version = v.Version
			products = append(products, withPackage(p, versioned.ToString()))
		}
	}
	return products
}

// withPackage returns a product whose innermost component has another package URL.
func withPackage(p vex.Product, purl string) vex.Product {
	if len(p.Subcomponents) == 0 {
		return vex.Product{Component: vex.Component{ID: purl}}
	}
	return vex.Product{Component: p.Component, Subcomponents: []vex.Subcomponent{{Component: vex.Component{ID: purl}}}}
}

// componentOf returns the identifiers of a component, if it has any.
func componentOf(c *cyclonedx.Component) (vex.Component, bool) {
	out := vex.Component{ID: c.PackageURL}
	if c.Hashes != nil {
		for _, hash := range *c.Hashes {
			if hash.Algorithm == cyclonedx.HashAlgoSHA256 {
				out.Hashes = map[vex.Algorithm]vex.Hash{vex.SHA256: vex.Hash(strings.ToLower(hash.Value))}
			}
		}
	}
	if strings.HasPrefix(c.Version, "sha256:") { // syft and trivy write the digest of an image as its version
		out.Hashes = map[vex.Algorithm]vex.Hash{vex.SHA256: vex.Hash(strings.TrimPrefix(c.Version, "sha256:"))}
	}
	return out, out.ID != "" || len(out.Hashes) > 0
}

// When returns the time of a statement. It does not inherit the last update of its document, which may have added
// another statement.
func When(doc *vex.VEX, s *vex.Statement) time.Time {
	for _, at := range []*time.Time{s.LastUpdated, s.Timestamp, doc.Timestamp} {
		if at != nil && !at.IsZero() {
			return *at
		}
	}
	return time.Time{}
}
