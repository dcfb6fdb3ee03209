package scan_test

import (
	"encoding/json"
	"testing"

	"github.com/instarhq/instar/sdk/scan"
)

// An excluded vulnerability has the same fields as others, and also the reasons.
func TestExclusionIsFlat(t *testing.T) {
	written, err := json.Marshal(scan.Exclusion{
		Vulnerability: scan.Vulnerability{
			ID: "CVE-2021-44228", Package: "log4j-core", Version: "2.14.1", Type: "java-archive",
			Severity: scan.SeverityCritical,
		},
		Justification: "component_not_present",
	})
	if err != nil {
		t.Fatal(err)
	}
	const want = `{"id":"CVE-2021-44228","package":"log4j-core","version":"2.14.1","type":"java-archive",` +
		`"severity":"critical",` +
		`"justification":"component_not_present"}`
	if string(written) != want {
		t.Errorf("it is written as\n%s, not\n%s", written, want)
	}
}
