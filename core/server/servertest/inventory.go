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

// inventory imports bills and advisories as a daemon does.
type inventory struct {
	*sbom.Importer
	*advisories.Library
	*artifacts.Exchange
}

func newInventory(t testing.TB, st *state.State, program []string) inventory {
	t.Helper()
	dir := t.TempDir()
	documents, err := artifacts.New(artifacts.Config{DataDir: dir, State: st, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	found := scanner.New(strings.Join(program, ""), filepath.Join(dir, "scan"))
	return inventory{
		&sbom.Importer{State: st, Documents: documents, Scanner: found, Now: time.Now},
		advisories.New(advisories.Config{State: st, Documents: documents, Scanner: found, Dir: filepath.Join(dir, "advisories"), Now: time.Now, Logger: hclog.NewNullLogger()}), documents,
	}
}
