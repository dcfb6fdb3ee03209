package postgres

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/soak"
)

// The last release installs its module, and is upgraded under load. No write fails, and PostgreSQL keeps running. Then
// the primary loses its power, and no row is lost.
func TestModuleOutlastsAnUpgradeOfInstar(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	programs := unpackLastRelease(t)
	need.Processor(t)
	s := openMachines(t, patroni.Options{Bin: programs})
	s.shell("rm -r modules/postgres; instar module get postgres")
	s.must(s.Deploy(t.Context()))
	s.startWriter()
	const started = "select pg_postmaster_start_time()::text"
	before := s.query(started)

	// Like a package, this replaces the files, and does not write into them.
	s.shell(fmt.Sprintf("cd %s; for name in *; do cp --remove-destination %s/$name .; done", s.Bin, harness.Built.Bin))
	for _, n := range s.Cluster.Nodes {
		s.must(n.Restart(t.Context()))
		s.must(s.Cluster.AwaitVoters(t.Context(), patroni.Size))
	}
	s.await("the end of the upgrade", s.checkUpgraded)

	cost, err := s.writer.Measure(t.Context())
	s.must(err)
	s.Logf("the upgrade: %s", cost)
	if len(cost.Failures) > 0 {
		t.Errorf("writes have failed during the upgrade: %v", cost.Failures)
	}
	if now := s.query(started); now != before {
		t.Errorf("the primary had started at %s, and now at %s", before, now)
	}

	primary := s.machineOf(s.roles().Primary)
	s.must(primary.PowerOff(t.Context()))
	s.wantShortPause("the power cut of the primary")
	s.must(s.PowerOn(t.Context(), primary))
	s.roles()
	s.wantNoLoss("the return of its machine")
}

// unpackLastRelease returns a folder with the programs of the last release's package.
func unpackLastRelease(t *testing.T) string {
	t.Helper()
	last, err := os.ReadFile(filepath.Join(harness.Built.Repository, "e2e/testdata/released/last"))
	harness.FailOn(t, err)
	deb, err := host.ReleasedPackage(t.Context(), harness.Built.Repository, strings.TrimSpace(string(last)))
	harness.FailOn(t, err)

	tree := t.TempDir()
	harness.Execute(t, "dpkg-deb", "-x", deb, tree)
	return filepath.Join(tree, "usr/bin")
}

// checkUpgraded fails while a driver or the stored formats are still those of the release.
func (s *site) checkUpgraded() error {
	for _, n := range s.Cluster.Nodes {
		if err := n.CheckDriversRun(s.Bin); err != nil {
			return err
		}
	}

	status, err := s.Contact().API.ClusterStatus(s.Context())
	if err == nil && status.Level != core.Level {
		return fmt.Errorf("the level is %d, want %d", status.Level, core.Level)
	}
	return err
}
