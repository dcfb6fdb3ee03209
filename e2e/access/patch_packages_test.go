package access

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// oldPackages have real advisories. file is where a package manager records the version.
var oldPackages = []struct{ vulnerability, file, text, old, fixed string }{
	{"CVE-2021-44906", "node_modules/minimist/package.json", `{"name": "minimist", "version": "%s"}`, "1.2.5", "1.2.6"},
	{
		"CVE-2018-18074", "site-packages/requests.dist-info/METADATA",
		"Metadata-Version: 2.1\nName: requests\nVersion: %s\n", "2.19.0", "2.20.0",
	},
	{
		"CVE-2023-5363", "var/lib/dpkg/status",
		"Package: libssl3\nStatus: install ok installed\nArchitecture: all\nSource: openssl\nVersion: %s\n\n",
		"3.0.9-1", "3.0.11-1~deb12u2",
	},
}

// newVulnerableShop deploys the shop from an archive with oldPackages. rebuild changes a file of the archive.
func newVulnerableShop(t *testing.T, variable string) (c *harness.Cluster, rebuild func(file, text string)) {
	t.Helper()
	bin, content, out := t.TempDir(), t.TempDir(), t.TempDir()
	harness.FailOn(t, node.Link(bin, harness.Built.Bin))
	harness.FailOn(t, node.BuildScanner(t.Context(), harness.Built.Repository, bin))
	harness.FailOn(t, os.CopyFS(content, os.DirFS(harness.Built.Shop)))
	archive := filepath.Join(out, "shop.tar")
	rebuild = func(file, text string) {
		harness.FailOn(t, os.MkdirAll(filepath.Join(content, filepath.Dir(file)), 0o755))
		harness.FailOn(t, os.WriteFile(filepath.Join(content, file), []byte(text), 0o644))
		harness.Execute(t, "tar", "-C", content, "-cf", archive, ".")
	}
	rebuild("etc/os-release", "ID=debian\nVERSION_ID=\"12\"\n")
	for _, p := range oldPackages {
		rebuild(p.file, fmt.Sprintf(p.text, p.old))
	}
	c = harness.StartCluster(t, node.Options{Bin: bin}, func(string) {})
	c.Deploy("version=1", variable, "artifact="+archive)
	c.Must("advisories", "import",
		filepath.Join(harness.Built.Repository, "plugins/scanner/cmd/instar-scanner/testdata/records"))
	return c, rebuild
}

// An archive has old packages of npm, Python and Debian. Each is found, patched under load, and proved to be gone.
func TestPackagesArePatchedUnderLoad(t *testing.T) {
	soak.Only(t) // it builds the scanner
	t.Parallel()
	c, rebuild := newVulnerableShop(t, "keep_previous=0s")
	report := filepath.Join(t.TempDir(), "report.html")
	customers := c.Customers(0.1)
	for _, p := range oldPackages {
		isFound := func(want bool) func() bool {
			return func() bool {
				found, err := c.Node.API.Vulnerabilities(c.Context(), "shop", p.vulnerability)
				return err == nil && len(found.Items) > 0 == want
			}
		}
		c.Await(p.vulnerability+" is found", isFound(true))
		rebuild(p.file, fmt.Sprintf(p.text, p.fixed))
		c.Must("patch", "run", "-yes", p.vulnerability)
		c.Await(p.vulnerability+" is gone", isFound(false))
		if text := c.Must("patch", "report", p.vulnerability, "-out", report); !strings.Contains(text,
			"instances affected, 0 remaining") {
			t.Errorf("the report of %s:\n%s", p.vulnerability, text)
		}
		c.Must("report", "verify", report)
		harness.FailOn(t, os.Remove(report))
	}
	c.Satisfied(customers.Stop())
	c.Hold(judge.All)
}

// No rollback may return to the revision that a patch has replaced.
func TestBlockedRevisionDoesNotStayWarm(t *testing.T) {
	soak.Only(t) // it builds the scanner
	t.Parallel()
	c, rebuild := newVulnerableShop(t, "keep_previous=1h")
	p := oldPackages[0]
	c.Await(p.vulnerability+" is found", func() bool {
		found, err := c.Node.API.Vulnerabilities(c.Context(), "shop", p.vulnerability)
		return err == nil && len(found.Items) > 0
	})
	rebuild(p.file, fmt.Sprintf(p.text, p.fixed))
	c.Must("patch", "run", "-yes", "-detach", p.vulnerability)
	c.Await("the block", func() bool { return strings.Contains(c.Must("vulnerabilities", "blocked"), p.vulnerability) })
	c.AwaitOutput("no running service is known to have", "vulnerabilities", p.vulnerability)
	if svc := c.Service().Service; svc.Previous != 0 {
		t.Errorf("a revision is warm: %+v", svc)
	}
}
