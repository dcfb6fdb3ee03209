package guides

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/soak"
)

// TestDriverGuide follows the guide from an empty directory to a driver in Go that runs a service.
func TestDriverGuide(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	g := newGuide(t)
	g.follow("In Go", 12)
	var suite string
	if data, err := os.ReadFile(filepath.Join(g.dir, "instar-compute-greeter", "build", "verify.xml")); err == nil {
		suite = string(data)
	}
	if !strings.Contains(suite, "<testcase") {
		t.Errorf("the JUnit report is %q", suite)
	}
}
