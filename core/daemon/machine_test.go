package daemon_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/core/platform/scanner"
)

// The packages of a machine are compared with advisories like those of services. A new version of a package with the
// same vulnerability does not restart the deadline.
func TestMachineMeetsAdvisories(t *testing.T) {
	root := t.TempDir()
	installed := func(more string) {
		file := filepath.Join(root, "var/lib/dpkg/status")
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte("Package: openssl\nStatus: install ok installed\nVersion: 3.0.1\n\n"+more),
			0o600); err != nil {
			t.Fatal(err)
		}
	}
	installed("")
	d, program := newDir(t), scanner.Path(scannerDir())
	start := func() *daemon.Daemon {
		return d.start(func(c *daemon.Config) { c.Scanner, c.Maintain.Root = program, root })
	}
	running := start()
	advisory := `{"id": "CVE-2026-1", "package": "openssl", "fixed": ["3.0.2"], "severity": "high", "modified": ` +
		`"2026-01-02T00:00:00Z"}` + "\n"
	if _, err := d.api().ImportAdvisories(t.Context(), client.Write{}, "osv", strings.NewReader(advisory)); err != nil {
		t.Fatal(err)
	}
	var found core.Vulnerabilities
	known := func(packages int) func() bool {
		return func() bool {
			all, err := d.api().Vulnerabilities(t.Context(), "", "CVE-2026-1")
			found = all
			return err == nil && len(all.Items) == 1 && len(all.Artifacts) == 1 && all.Artifacts[0].Packages == packages
		}
	}
	d.await("the machine is known to be vulnerable", known(1))
	first := found.Items[0].Services[0]
	if first.Node == "" || first.Service != "" || first.Package != "openssl" ||
		found.Counts.Severities[core.AdvisoryHigh] != 1 {
		t.Errorf("%+v", found)
	}
	if err := running.Close(); err != nil {
		t.Fatal(err)
	}
	installed("Package: zlib1g\nStatus: install ok installed\nVersion: 1.2\n")
	start()
	d.await("another package is known", known(2))
	if again := found.Items[0].Services[0]; !again.Since.Equal(first.Since) || again.Digest == first.Digest {
		t.Errorf("known since %s, then %s", first.Since, again.Since)
	}
}
