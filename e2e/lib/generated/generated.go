// Package generated keeps files current that tests generate from the code. Such a test fails if its file is outdated,
// and writes the file with the flag -update. A go:generate line in its package runs it with that flag.
package generated

import (
	"flag"
	"os"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the generated files")

// The lines around the generated section of a page.
const (
	begin = "<!-- generated from the code by `make generate`: begin -->\n"
	end   = "<!-- generated: end -->\n"
)

// File checks that a file has the given content.
func File(t testing.TB, path, want string) {
	t.Helper()
	have, err := os.ReadFile(path)
	if err == nil && string(have) == want {
		return
	}
	if !*update {
		t.Errorf("%s differs from the code: run `make generate`, or `go generate` in this package", path)
		return
	}
	if err := os.WriteFile(path, []byte(want), 0o644); err != nil { //nolint:gosec // a file of the repository
		t.Fatal(err)
	}
}

// Section checks that the generated section of a Markdown page has the given content. People write the rest.
func Section(t testing.TB, path, want string) {
	t.Helper()
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, hasBegin := strings.Cut(string(page), begin)
	_, after, hasEnd := strings.Cut(rest, end)
	if !hasBegin || !hasEnd {
		t.Fatalf("%s lacks these lines:\n%s%s", path, begin, end)
	}
	File(t, path, before+begin+"\n"+strings.TrimSpace(want)+"\n\n"+end+after)
}
