package advisories

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	cyclonedx "github.com/CycloneDX/cyclonedx-go"
)

func TestCycloneDXVersions(t *testing.T) {
	const every, old = "pkg:npm/lodash", "pkg:npm/lodash@4.17.20"
	for name, c := range map[string]struct {
		state, purl, versions string
		want                  []string
	}{
		"no versions": {"not_affected", every, ``, []string{every}},
		"two versions": {
			"not_affected", every, `{"version": "1.0"}, {"version": "2.0", "status": "unaffected"}`,
			[]string{every + "@1.0", every + "@2.0"},
		},
		"an affected version": {
			"resolved", every, `{"version": "1.0", "status": "affected"}, {"version": "2.0", "status": "unaffected"}`,
			[]string{every + "@2.0"},
		},
		"its own version":      {"not_affected", old, `{"version": "4.17.20"}`, []string{old}},
		"another version":      {"not_affected", old, `{"version": "4.17.21"}`, nil},
		"a range":              {"not_affected", every, `{"range": "vers:npm/>=5.0"}`, nil},
		"an exploitable range": {"exploitable", every, `{"range": "vers:npm/<5.0"}`, []string{every}},
	} {
		var bom cyclonedx.BOM
		text := `{"bomFormat": "CycloneDX", "specVersion": "1.5", "components": [{"bom-ref": "c", "purl": "` + c.purl + `"}],
			"vulnerabilities": [{"id": "CVE-2021-23337", "analysis": {"state": "` + c.state +
			`"}, "affects": [{"ref": "c", "versions": [` + c.versions + `]}]}]}`
		if err := cyclonedx.NewBOMDecoder(strings.NewReader(text), cyclonedx.BOMFileFormatJSON).Decode(&bom); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, p := range openVEXOf(&bom).Statements[0].Products {
			got = append(got, p.ID)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestCycloneDXReferencesAndLinks(t *testing.T) {
	//nolint:lll // the lines are data
	const text = `{"vulnerabilities": [{"id": "SNYK-JS-1", "references": [{"id": "CVE-2021-23337", "source": {"name": "NVD"}}],
		"analysis": {"state": "not_affected", "firstIssued": "2026-03-01T00:00:00Z"},
		"affects": [{"ref": "urn:cdx:3e671687-395b-41f5-a30f-a58921a69b79/1#pkg%3Anpm%2Flodash%404.17.20"}]}]}`
	var bom cyclonedx.BOM
	if err := json.Unmarshal([]byte(text), &bom); err != nil {
		t.Fatal(err)
	}
	doc := openVEXOf(&bom)
	s := &doc.Statements[0]
	if !s.Vulnerability.Matches("CVE-2021-23337") || When(&doc, s).Month() != time.March || len(s.Products) != 1 ||
		s.Products[0].ID != "pkg:npm/lodash@4.17.20" {
		t.Errorf("%+v", s)
	}
}
