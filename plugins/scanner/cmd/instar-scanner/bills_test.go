package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/instarhq/instar/plugins/scanner/bill"
	"github.com/instarhq/instar/sdk/scan"
)

// Bills of materials are read as other programs write them, and as people store them.
func TestBillsOfOthers(t *testing.T) {
	//nolint:lll // the lines are data
	const spdx = `{"spdxVersion": "SPDX-2.3", "dataLicense": "CC0-1.0", "SPDXID": "SPDXRef-DOCUMENT", "name": "shop", "documentNamespace": "https://example.com/shop",
		"creationInfo": {"creators": ["Tool: GitHub.com-Dependency-Graph"], "created": "2025-01-01T00:00:00Z"},
		"packages": [{"SPDXID": "SPDXRef-1", "name": "npm:lodash", "versionInfo": "4.17.20", "downloadLocation": "NOASSERTION", "filesAnalyzed": false,
		"externalRefs": [{"referenceCategory": "PACKAGE-MANAGER", "referenceType": "purl", "referenceLocator": "pkg:npm/lodash@4.17.20"}]}]}`
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(spdx)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"a file": spdx, "an answer of GitHub": `{"sbom": ` + spdx + `}`, "stored by PowerShell": wide,
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "bill.json")
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			content, err := bill.Make(scan.KindBill, file)
			if err != nil {
				t.Fatal(err)
			}
			if p := content.Packages; len(p) != 1 || p[0].Name != "lodash" || p[0].Version != "4.17.20" || p[0].Type != "npm" {
				t.Errorf("it lists %+v", p)
			}
		})
	}
}

// This program can read its own exports for other programs.
func TestExport(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "requirements.txt"), []byte("requests==2.19.0\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	if err := run(t.Context(), []string{"bill", "-cyclonedx", "dir:" + dir}, nil, &out); err != nil {
		t.Fatal(err)
	}
	var document struct{ BOMFormat string }
	if err := json.Unmarshal(out.Bytes(), &document); err != nil || document.BOMFormat != "CycloneDX" {
		t.Fatalf("error %v, document\n%s", err, out.String())
	}
	file := filepath.Join(t.TempDir(), "shop.cdx.json")
	if err := os.WriteFile(file, out.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	content, err := bill.Make(scan.KindBill, file)
	if err != nil || len(content.Packages) != 1 || content.Packages[0].Name != "requests" {
		t.Errorf("it is read as %+v, error %v", content.Packages, err)
	}
}
