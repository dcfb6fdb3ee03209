package bill

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/sdk/scan"
)

func TestBillInAnAttestation(t *testing.T) {
	const (
		cyclonedx = `{"bomFormat": "CycloneDX", "specVersion": "1.5", "components": [{"type": "library", "name": ` +
			`"lodash", "version": "4.17.20", "purl": "pkg:npm/lodash@4.17.20"}]}`
		spdx = "SPDXVersion: SPDX-2.3\nDataLicense: CC0-1.0\nSPDXID: SPDXRef-DOCUMENT\nDocumentName: web\n\n" +
			"PackageName: lodash\nSPDXID: SPDXRef-1\nPackageVersion: 4.17.20\n"
	)
	statement := func(predicate string) string {
		return `{"_type": "https://in-toto.io/Statement/v1", "predicateType": "https://cyclonedx.org/bom", "predicate": ` +
			predicate + `}`
	}
	envelope := func(predicate string) string {
		return fmt.Sprintf(`{"payloadType": "application/vnd.in-toto+json", "payload": %q}`,
			base64.StdEncoding.EncodeToString([]byte(statement(predicate))))
	}
	provenance := envelope(`{"builder": {"id": "ci"}}`)
	for name, c := range map[string]struct {
		data  string
		found bool
	}{
		"statement":          {statement(cyclonedx), true},
		"envelope":           {envelope(cyclonedx), true},
		"bundle":             {`{"dsseEnvelope": ` + envelope(cyclonedx) + `}`, true},
		"in the field Data":  {envelope(`{"Data": ` + cyclonedx + `}`), true},
		"SPDX as text":       {envelope(fmt.Sprintf(`{"Data": %q}`, spdx)), true},
		"after a provenance": {provenance + "\r\n" + envelope(cyclonedx) + "\r\n", true},
		"only a provenance":  {provenance, false},
	} {
		path := filepath.Join(t.TempDir(), "web.att")
		if err := os.WriteFile(path, []byte(c.data), 0o600); err != nil {
			t.Fatal(err)
		}
		content, err := Make(scan.KindBill, path)
		if found := err == nil && len(content.Packages) == 1 && content.Packages[0].Name == "lodash"; found != c.found ||
			!found && err == nil {
			t.Errorf("%s: %+v, %v", name, content.Packages, err)
		}
	}
}

// The specifications allow more than what syft and trivy write.
func TestPackagesOfOtherTools(t *testing.T) {
	cyclonedx := func(kind, name, purl string) string {
		return fmt.Sprintf(`{"bomFormat": "CycloneDX", "specVersion": "1.6", "components": [{"type": %q, "name": %q, `+
			`"version": "1.0.0", "purl": %q}]}`, kind, name, purl)
	}
	spdx := func(name, version, purl string) string {
		return fmt.Sprintf("SPDXVersion: SPDX-2.3\nDataLicense: CC0-1.0\nSPDXID: SPDXRef-DOCUMENT\nDocumentName: web\n\n"+
			"PackageName: %s\nSPDXID: SPDXRef-1\nPackageVersion: %s\nExternalRef: PACKAGE-MANAGER purl %s\n", name,
			version, purl)
	}
	const xml = `<bom xmlns="http://cyclonedx.org/schema/bom/1.6"><components><component ` +
		`type="platform"><name>node</name><version>1.0.0</version>` +
		`<purl>pkg:generic/node@1.0.0</purl></component></components></bom>`
	for document, want := range map[string]string{
		cyclonedx("library", "Babel's traversal", "pkg:npm/%40babel/traverse@1.0.0"): "@babel/traverse 1.0.0",
		cyclonedx("library", "typing_extensions",
			"pkg:pypi/typing-extensions@1.0.0"): "typing_extensions 1.0.0",
		cyclonedx("library", "gin",
			"pkg:golang/github.com/gin-gonic/gin@1.0.0"): "github.com/gin-gonic/gin 1.0.0",
		cyclonedx("library", "github.com/BurntSushi/toml",
			"pkg:golang/github.com/burntsushi/toml"): "github.com/BurntSushi/toml 1.0.0",
		cyclonedx("platform", "node", "pkg:generic/node@1.0.0"):    "node 1.0.0",
		cyclonedx("file", "lodash.min.js", "pkg:npm/lodash@1.0.0"): "lodash 1.0.0",
		xml: "node 1.0.0",
		spdx("lodash-1.0.0.tgz", "NOASSERTION", "pkg:npm/lodash@1.0.0"): "lodash 1.0.0",
	} {
		path := filepath.Join(t.TempDir(), "bill")
		if err := os.WriteFile(path, []byte(document), 0o600); err != nil {
			t.Fatal(err)
		}
		content, err := Make(scan.KindBill, path)
		if err != nil || len(content.Packages) != 1 || content.Packages[0].Name+" "+content.Packages[0].Version != want {
			t.Errorf("%s\n%+v, %v; want %s", document, content.Packages, err, want)
		}
	}
}

func TestIsVersion(t *testing.T) {
	for want, texts := range map[bool][]string{
		true:  {"1.2.3", "v0.0.0-20260101-abc", "1:2.36-9+deb12u1", "1.0~rc1", "1.0^git1-2.el9", "2.0.Final"},
		false: {"", "UNKNOWN", "NOASSERTION", "^1.2.0", "~1.2", ">= 1.2,< 2", "1.*", "1.2.x", "1 || 2"},
	} {
		for _, text := range texts {
			if IsVersion(text) != want {
				t.Errorf("IsVersion(%q) = %t", text, !want)
			}
		}
	}
}
