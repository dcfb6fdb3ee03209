package build

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestBuildWarnsIfItsContextKeepsItsName(t *testing.T) {
	var j Job
	j.Context = t.TempDir()
	t.Setenv("TMPDIR", filepath.Join(j.Context, "missing"))

	var said string
	folder, remove := (&Engine{}).renameContext(&j, func(line string) { said = line })
	remove()
	if folder != j.Context || !strings.Contains(said, "may miss an edit") {
		t.Errorf("it builds %s, and says %q", folder, said)
	}
}
