package apitest

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/deploytest"
	"github.com/instarhq/instar/core/feature/patching"
	"github.com/instarhq/instar/core/feature/patching/advisories"
	"github.com/instarhq/instar/core/feature/patching/derive"
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/core/node/artifacts"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/core/state"
)

// newPatching returns the real feature, without drivers. program is a scanner, if there is one.
func newPatching(t testing.TB, st *state.State, engine *deploy.Engine, program []string) patching.Feature {
	t.Helper()
	dir := t.TempDir()
	documents, err := artifacts.New(artifacts.Config{DataDir: dir, State: st, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	found := scanner.New(strings.Join(program, ""), filepath.Join(dir, "scan"))
	return patching.Feature{
		State: st, Engine: engine, Now: time.Now, Voters: deploytest.Voters(st), Deriver: &derive.Runner{},
		SBOMs: &sbom.Importer{State: st, Documents: documents, Scanner: found, Now: time.Now},
		Advisories: advisories.New(advisories.Config{
			State: st, Documents: documents, Scanner: found, Dir: filepath.Join(dir, "advisories"),
			Now: time.Now, Logger: hclog.NewNullLogger(),
		}),
	}
}
