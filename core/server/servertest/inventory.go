package servertest

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core/feature/patching/advisories"
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/core/node/artifacts"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/core/state"
)

// newInventory imports SBOMs and advisories as a daemon does.
func newInventory(t testing.TB, st *state.State, program []string) (*sbom.Importer, *advisories.Library) {
	t.Helper()
	dir := t.TempDir()
	documents, err := artifacts.New(artifacts.Config{DataDir: dir, State: st, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	found := scanner.New(strings.Join(program, ""), filepath.Join(dir, "scan"))
	return &sbom.Importer{State: st, Documents: documents, Scanner: found, Now: time.Now},
		advisories.New(advisories.Config{State: st, Documents: documents, Scanner: found, Dir: filepath.Join(dir, "advisories"), Now: time.Now, Logger: hclog.NewNullLogger()})
}
