package core_test

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// bareVerb matches a string where a verb is expected. Go converts such a string to a Verb silently.
var bareVerb = regexp.MustCompile(
	`(Verb(:| =| ==| !=|\()|Verb(, [\w.]+)+ =|Describe\(|[mM]eta\(.*,) ?"[a-z_]+\.[a-z_.-]*"`)

// A misspelt verb would stay in the log for ever, so code names verbs by their constants.
func TestVerbsAreConstants(t *testing.T) {
	for _, root := range []string{".", "../cmd"} {
		err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.IsDir() && strings.HasSuffix(path, "test"):
				return fs.SkipDir
			case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || path == "verb.go":
				return nil
			}
			text, err := os.ReadFile(path)
			for line := range bytes.Lines(text) {
				if mayHaveVerb(line) && bareVerb.Match(line) {
					t.Errorf("%s: use a constant of verb.go in: %s", path, bytes.TrimSpace(line))
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// mayHaveVerb spares most lines the slower pattern.
func mayHaveVerb(line []byte) bool {
	return bytes.Contains(line, []byte("Verb")) || bytes.Contains(line, []byte("Describe(")) ||
		bytes.Contains(line, []byte("eta("))
}
