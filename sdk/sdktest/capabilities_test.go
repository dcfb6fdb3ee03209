package sdktest

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/sdk/internal/contract"
)

func TestEveryCapabilityNamesItsChecks(t *testing.T) {
	checks := slices.Concat(ComputeChecks(nil), TrafficChecks(nil), MetricsChecks(nil))
	checks = append(checks, Check{Name: "process/target-removal"}) // of package verify

	for _, capabilities := range capabilitiesOf {
		for _, capability := range capabilities {
			patterns, isListed := contract.Capabilities[capability]
			if !isListed {
				t.Errorf("sdk/internal/contract/capabilities.go lacks %q", capability)
			}
			for pattern := range strings.FieldsSeq(patterns) {
				if !slices.ContainsFunc(checks, func(c Check) bool { matches, _ := path.Match(pattern, c.Name); return matches }) {
					t.Errorf("capability %q: no check matches %s", capability, pattern)
				}
			}
		}
	}
}
