package rollouts

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/git/gittest"
	"github.com/instarhq/instar/e2e/lib/clock"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// The advisory for minimist before 1.2.6.
const advisory = "CVE-2021-44906"

const withData = "volume \"data\" {\n path = \"data\"\n shared = true\n }\n"

// vulnerableShop is the shop of the README with an old package. Its requests fail while the file outage exists.
type vulnerableShop struct {
	*readmeShop
	outage string
}

// startVulnerableShop returns when the vulnerability is known. It adds the scanner to the programs.
func startVulnerableShop(t *testing.T, options node.Options, more string) (*harness.Cluster, *vulnerableShop) {
	t.Helper()
	harness.FailOn(t, node.BuildScanner(t.Context(), harness.Built.Repository, options.Bin))
	c := harness.StartCluster(t, options, func(string) {})
	shop := &vulnerableShop{readmeShop: newReadmeShop(t, c.Listen)}
	shop.outage = filepath.Join(shop.dir, "outage")
	harness.FailOn(t, os.Chmod(filepath.Dir(shop.dir), 0o755)) // for the users of the instances
	shop.declaration = strings.Replace(shop.declaration, `["./shop",`,
		fmt.Sprintf(`["./shop", "-outage=%s",`, shop.outage), 1)

	shop.setPackage("1.2.5")
	c.Must(shop.release(http.StatusOK, more)...)
	c.Must("advisories", "import",
		filepath.Join(harness.Built.Repository, "plugins/scanner/cmd/instar-scanner/testdata/records"))
	c.Await(advisory+" is found", func() bool {
		found, err := c.Node.API.Vulnerabilities(c.Context(), "shop", advisory)
		return err == nil && len(found.Items) > 0
	})
	return c, shop
}

func (s *vulnerableShop) setPackage(version string) {
	folder := filepath.Join(s.dir, "shop/node_modules/minimist")
	harness.FailOn(s.T, os.MkdirAll(folder, 0o755))
	text := fmt.Sprintf(`{"name": "minimist", "version": %q}`, version)
	harness.FailOn(s.T, os.WriteFile(folder+"/package.json", []byte(text), 0o644))
}

func linkedPrograms(t *testing.T) node.Options {
	t.Helper()
	bin := t.TempDir()
	harness.FailOn(t, node.Link(bin, harness.Built.Bin))
	return node.Options{Bin: bin}
}

func TestBrokenPatchOfAServiceWithDataFails(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c, shop := startVulnerableShop(t, linkedPrograms(t), withData+shortBake)
	startImpatient(c, 2)

	shop.setPackage("1.2.6")
	shop.release(http.StatusInternalServerError, "")
	code, out := c.Instar("patch", "run", "-yes", advisory)
	t.Log(out)
	if code != 1 || strings.Contains(out, "✔") || !strings.Contains(out, "instar rollback shop -to 1") {
		t.Errorf("exit code %d", code)
	}
	followHint(c)
}

func TestAdvisedRollbackPassesAPolicy(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c, shop := startVulnerableShop(t, linkedPrograms(t), withData+noBake)
	startImpatient(c, 2)
	c.Must("policy", "apply", "-yes", harness.DeclarationFile(t,
		"policy \"no-critical\" {\n level = \"deny\"\n rule \"vulnerabilities\" { severity = \"high\" }\n }"))

	shop.setPackage("1.2.6")
	wantWarning(c, shop.release(http.StatusInternalServerError, withData+shortBake), "instar policy except no-critical")
	c.WantExit(1, "no-critical", "rollback", "shop")
	followHint(c)
}

func TestOutageCostsNoPatch(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	if !clock.Supported() {
		t.Skip("the wall clock of a process can be set on linux with amd64 only")
	}
	bin, clocks := filepath.Join(t.TempDir(), "bin"), clock.New(t.TempDir())
	harness.FailOn(t, clock.Build(t.Context(), harness.Built.Repository, node.Variant{Bin: harness.Built.Bin, Out: bin}))
	options := node.Options{Bin: bin, Wrap: func(command []string) []string { return clocks.Wrap(1, command) }}
	const bake = `rollout { bake = "15s" }`
	c, shop := startVulnerableShop(t, options, noBake)
	startImpatient(c, 2)

	// A new leader looks for a better artifact at once.
	c.Must(shop.declare(bake + "\npatch { auto = \"high\" }")...)
	shop.setPackage("1.2.6")
	c.Restart()

	c.Await("the bake of the patch", func() bool {
		r := c.Rollout()
		return r.To == 3 && r.Phase == core.RolloutBaking
	})
	harness.FailOn(t, os.WriteFile(shop.outage, nil, 0o644))
	c.AwaitOutput("the patch is tried again in an hour", "events", "-o", "json")
	harness.FailOn(t, os.Remove(shop.outage))

	r := c.Rollout()
	t.Log(r.Failure.Message)
	if r.Evidence.Concern != core.ConcernBothFail || !strings.Contains(r.Failure.Message, "after the return") {
		t.Errorf("%+v, %+v", r.Evidence, r.Failure)
	}
	if decisions := c.Must("vulnerabilities", "decisions"); strings.Contains(decisions, advisory) {
		t.Errorf("the vulnerability is accepted:\n%s", decisions)
	}

	harness.FailOn(t, clocks.Set(1, time.Hour+time.Minute))
	c.Restart()
	c.AwaitOutput(advisory, "vulnerabilities", "blocked")
	if svc := c.Service().Service; svc.Active != 3 || svc.Rollouts != r.Number+1 {
		t.Errorf("%+v", svc)
	}
}

func TestBrokenCommitOfAServiceWithDataFails(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c, server := harness.NewCluster(t), gittest.New(t)
	shop := newReadmeShop(t, c.Listen)
	push := shop.pusher(server)

	push(http.StatusOK, withData+noBake)
	followSource(c, server)
	startImpatient(c, 2)

	push(http.StatusInternalServerError, withData+shortBake)
	code, out := c.Instar("source", "sync", "infra")
	t.Log(out)
	if code != 1 {
		t.Errorf("exit code %d", code)
	}
	c.MustContain(c.Must("source", "list"), "failed")
	followHint(c)
}
