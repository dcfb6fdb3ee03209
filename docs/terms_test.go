package docs_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/generated"
)

var labelledLink = regexp.MustCompile(`\[([^\]]+)\]\(([^) #]+\.md)(#[^) ]+)?\)`)

// The first click leads from the README to the index. The second is on a link that names the term, and leads to a
// section that names it at once.
func TestTermsAreFoundInTwoClicks(t *testing.T) {
	if !strings.Contains(readProse(t, "../README.md"), "](docs/README.md)") {
		t.Fatal("the README has no link to the index")
	}
	links := labelledLink.FindAllStringSubmatch(readProse(t, "README.md"), -1)

	for _, term := range []string{
		"canary", "autoscaling", "RPO", "RBAC", "OIDC", "GitOps", "uninstalling", "writing a driver",
	} {
		hasTerm := regexp.MustCompile(`(?i)\b` + term + `\b`).MatchString
		isFound := slices.ContainsFunc(links, func(match []string) bool {
			label, page, anchor := match[1], match[2], match[3]
			return hasTerm(label) && hasTerm(readOpening(t, page, anchor))
		})
		if !isFound {
			t.Errorf("no link of the index names %q and leads to a section that opens with it", term)
		}
	}
}

// readOpening returns the heading and the first paragraph of a section, or without an anchor those of the page.
func readOpening(t *testing.T, page, anchor string) string {
	t.Helper()

	prose := readProse(t, page)
	for _, at := range heading.FindAllStringSubmatchIndex(prose, -1) {
		title := prose[at[2]:at[3]]
		if anchor == "" || generated.Anchor(title) == anchor {
			paragraph, _, _ := strings.Cut(strings.TrimSpace(prose[at[1]:]), "\n\n")
			return title + "\n" + paragraph
		}
	}

	return ""
}
