package advisories

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/scan"
)

// A kernel has more vulnerabilities than an object can hold. The exploited and the fixed ones stay, even if their
// severity is lower.
func TestTooManyVulnerabilities(t *testing.T) {
	found := scan.Findings{Vulnerabilities: []scan.Vulnerability{
		{ID: "CVE-exploited", Severity: scan.SeverityUnknown, Exploited: true},
		{ID: "CVE-fixed", Severity: scan.SeverityLow, Fixed: []string{"2"}},
		{ID: "CVE-high", Severity: scan.SeverityHigh},
	}}
	for i := range 8000 {
		found.Vulnerabilities = append(found.Vulnerabilities, scan.Vulnerability{
			ID: fmt.Sprint("CVE-2025-", i), Package: "linux-image", Severity: scan.SeverityMedium,
		})
	}
	a := assessment(&found)
	for _, v := range found.Vulnerabilities[:3] {
		if !slices.ContainsFunc(a.Vulnerabilities, func(kept core.Vulnerability) bool { return kept.ID == v.ID }) {
			t.Errorf("%s is not listed", v.ID)
		}
	}
	want := fmt.Sprintf("%d more vulnerabilities, none more severe than medium, are not listed",
		len(found.Vulnerabilities)-len(a.Vulnerabilities))
	if data, err := json.Marshal(a); err != nil || len(data) > core.MaxValueBytes ||
		strings.Join(a.Unknown, "; ") != want || !slices.IsSortedFunc(a.Vulnerabilities, order) {
		t.Errorf("%d bytes, unknown %q, error %v", len(data), a.Unknown, err)
	}
}
