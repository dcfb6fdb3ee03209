package policy_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/policy"
	"github.com/instarhq/instar/e2e/lib/generated"
)

// TestReference checks that docs/reference/policies-reference.md is up to date. `make generate` writes it.
func TestReference(t *testing.T) {
	fresh := policy.Reference()
	generated.File(t, "../../docs/reference/policies-reference.md", fresh)
	for _, link := range regexp.MustCompile(`\]\(#(.*?)\)`).FindAllStringSubmatch(fresh, -1) {
		if !strings.Contains(fresh, "\n### "+link[1]+"\n") {
			t.Errorf("there is no heading for #%s", link[1])
		}
	}
}
