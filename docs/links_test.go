package docs_test

import (
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/generated"
)

var (
	code    = regexp.MustCompile("(?s)\n *```.*?\n *```")
	link    = regexp.MustCompile(`\]\(([^) ]+)\)`)
	heading = regexp.MustCompile(`(?m)^#+ (.*)$`)
)

// readProse returns a page without its blocks of code.
func readProse(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	return code.ReplaceAllString(string(text), "")
}

func hasHeading(t *testing.T, page, fragment string) bool {
	t.Helper()
	return slices.ContainsFunc(heading.FindAllStringSubmatch(readProse(t, page), -1), func(match []string) bool {
		return generated.Anchor(match[1]) == "#"+fragment
	})
}

// listPages returns the pages of the manual, in all folders.
func listPages(t *testing.T) []string {
	t.Helper()

	var pages []string
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".md" {
			pages = append(pages, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	return pages
}

func TestLinksHaveTargets(t *testing.T) {
	pages := listPages(t)
	for _, pattern := range []string{"../*.md", "../examples/*.md", "../examples/*/*.md"} {
		found, _ := filepath.Glob(pattern) // the patterns are valid
		pages = append(pages, found...)
	}
	for _, page := range pages {
		if page == "drivers/reference.md" {
			continue // its generator has a test of its own
		}
		for _, match := range link.FindAllStringSubmatch(readProse(t, page), -1) {
			to, err := url.Parse(match[1])
			if err != nil || to.IsAbs() {
				continue
			}
			target := page
			if to.Path != "" {
				target = filepath.Join(filepath.Dir(page), to.Path)
			}
			_, err = os.Stat(target)
			if err != nil || to.Fragment != "" && !hasHeading(t, target, to.Fragment) {
				t.Errorf("%s: the link to %s has no target", page, match[1])
			}
		}
	}
}

func TestIndexLinksToEveryPage(t *testing.T) {
	index := readProse(t, "README.md")
	for _, page := range listPages(t) {
		if page != "README.md" && !strings.Contains(index, "]("+page) {
			t.Errorf("docs/README.md has no link to %s", page)
		}
	}
}
