package bill

import (
	"os"
	"testing"
	"testing/fstest"

	"github.com/instarhq/instar/sdk/scan"
)

// A workflow in a new version of a library must not make that version less known than the old one.
func TestWorkflowsAreNotPackages(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{
		"node_modules/ms/package.json": {Data: []byte(`{"name": "ms", "version": "2.1.3"}`)},
		"node_modules/ms/.github/workflows/ci.yml": {
			Data: []byte("jobs:\n  shared:\n    uses: org/ci/.github/workflows/node.yml@v1\n  test:\n    steps:\n" +
				"      - uses: actions/checkout@v4\n"),
		},
	}); err != nil {
		t.Fatal(err)
	}
	content, err := Make(scan.KindDirectory, dir)
	if err != nil || len(content.Packages) != 1 || content.Packages[0].Name != "ms" {
		t.Errorf("%+v, %v", content.Packages, err)
	}
}
