package artifact_test

import (
	"path/filepath"
	"testing"
)

// TestIgnoreFileAsSaved checks that no form of the file lets .env into the artifact. PowerShell writes UTF-16.
func TestIgnoreFileAsSaved(t *testing.T) {
	s, _ := open(t)
	want := ingest(t, s, sample(t))
	for name, rules := range map[string]string{
		"UTF-16": "\xff\xfe.\x00e\x00n\x00v\x00\r\x00\n\x00", "byte-order mark": "\ufeff.env \r\n",
		"old Mac": "# private\r.env\r", "code page": "# gr\xf6\xdfe\n.env",
	} {
		dir := sample(t)
		write(t, filepath.Join(dir, ".env"), "KEY=1", 0o644)
		write(t, filepath.Join(dir, ".instarignore"), rules, 0o644)
		if ingest(t, s, dir) != want {
			t.Errorf("%s: the artifact has .env", name)
		}
	}
}
