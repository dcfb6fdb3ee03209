package console

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/instarhq/instar/core/platform/identity/sso/ssotest"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// userText must arrive unchanged in the audit log, and on the screen.
const userText = `Größe 배포 🚀 <img src=x> &amp; "100%"`

const scaleBlock = `scale {
  min = 2
  max = 6
  warm_up = "1s"
  target "requests" { value = 20 }
}`

// stage is one node with some services, and a browser. Its tests run one after the other, and each can run alone.
type stage struct {
	*cluster
	browser
	provider *ssotest.Provider
}

func startStage(t *testing.T) *stage {
	t.Helper()
	s := &stage{provider: ssotest.Start(t, httptest.NewServer)}
	s.cluster = startCluster(t, node.ClusterOptions{Voters: 1, Config: s.provider.Block("operator")})
	s.browser = startBrowser(t)
	s.instar(t, "policy", "apply", "-yes", "testdata/policies.hcl")
	s.instar(t, "apply", "-yes", "-reason", userText,
		service{Name: "shop", Version: "1", Count: 1, Port: freePort(t)}.file(t),
		service{Name: "search", Version: "1", Port: freePort(t), Scale: scaleBlock}.file(t))
	return s
}

// openView opens a view as an administrator.
func (s *stage) openView(t *testing.T, view string) *tab {
	t.Helper()
	p := s.open(t, s.console(0)+"#token="+s.admin)
	p.visit(view)
	return p
}

func TestConsole(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := startStage(t)
	t.Run("views", s.testViews)
	t.Run("token", s.testToken)
	t.Run("single sign-on", s.testSingleSignOn)
	t.Run("viewer", s.testViewer)
	t.Run("keyboard", s.testKeyboard)
	t.Run("audit search", s.testAuditSearch)
	t.Run("former values", s.testFormerValues)
	t.Run("proof", s.testProof)
	t.Run("forged record", s.testForgedRecord)
	t.Run("reverse proxy", s.testReverseProxy)
	t.Run("time zones", s.testTimeZones)
	t.Run("large map", s.testLargeMap)
	t.Run("warm instances", s.testWarmInstances)
}

func TestOperations(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := startStage(t)
	t.Run("canary under load", s.testCanary)
	t.Run("failed rollout", s.testFailedRollout)
	t.Run("time machine", s.testTimeMachine)
	t.Run("snapshots and reports", s.testSnapshotsAndReports)
	t.Run("instar console", s.testConsoleCommand)
	t.Run("source", s.testSource)
	t.Run("development node", s.testDevelopmentNode)
	t.Run("logs", s.testLogs)
	t.Run("lost answer", s.testLostAnswer)
	t.Run("hidden tab", s.testHiddenTab)
	t.Run("many windows", s.testManyWindows)
	t.Run("large cluster", s.testLargeCluster)
}

func (s *stage) testViews(t *testing.T) {
	p := s.openView(t, "")
	for _, view := range []struct{ address, text string }{
		{"", "1 violation"},
		{"services/shop", "Violates the policy redundant"},
		{"rollouts?q=shop", "shop/1 succeeded"},
		{"rollouts/shop/1", "Revision 1 has taken over"},
		{"rollouts/search/1", userText},
		{"scaling", "search automatic 2 2 to 6"},
		{"scaling/search", "between 2 and 6 instances"},
		{"instances?q=search", "2 instances"},
		{"sources", "follows no repository"},
		{"events?service=shop", "shop/1"},
		{"time", "shop r1 100% r1 1 / 1"},
		{"audit", userText},
		{fmt.Sprint("audit/", s.records(t, "service.apply")[0].Seq), userText},
		{"policies", "shop violation"},
		{"vulnerabilities", "There are no advisories"},
		{"environments", "No environments"},
		{"patches", "No patches"},
		{"certificates", "No route uses a certificate file"},
		{"backups", "Nothing is backed up"},
		{"services/shop/tasks", "declares no task"},
		{"services/shop/data", "has no volume"},
		{"services/shop?since=24h", "no node has a metrics target"},
		{"reports", "Create report"},
		{"nodes", "n1 ready leader"},
		{"nodes/n1", "The node has no volume"},
		{"volumes", "No service has a volume"},
		{"snapshots", "No drill has run yet"},
		{"drivers", "1 of 1 healthy"},
		{"drivers/compute/process", "command list(string)"},
		{"services/missing", `"missing"`},
		{"services/%zz", "no such view"},
	} {
		p.visit(view.address)
		p.see(view.text)
		p.checkLayouts()
	}
	p.emulate(phone, "dark")
	p.click("Menu")
	p.click("Switch between dark and light")
	p.click("Nodes")
	p.see("n1 ready leader")
	p.await(`getComputedStyle(document.body).colorScheme === 'light'`)
	p.eval(`localStorage.clear()`)
}

// A live update keeps the focus and the typed text.
func (s *stage) testKeyboard(t *testing.T) {
	p := s.openView(t, "services/shop")
	p.await(`document.activeElement.tagName === 'MAIN'`)
	p.do(chromedp.KeyEvent("\t\t\t\t" + kb.Enter))
	p.see("Scale shop")
	p.checkAccessibility()
	p.do(chromedp.KeyEvent(kb.Escape))
	p.await(`!document.querySelector('dialog') && document.activeElement.textContent === 'Scale'`)

	p.do(chromedp.KeyEvent(kb.Enter))
	p.see("Scale shop")
	p.do(chromedp.KeyEvent("\tone is"))
	s.instar(t, "service", "scale", "shop", "2")
	p.see("2 of 2")
	p.do(chromedp.KeyEvent(" enough" + kb.Enter))
	p.see("1 of 1")
	if meta := s.records(t, "service.scale")[0].Txn.Meta; meta.Reason != "one is enough" || meta.Principal != "token:ops" {
		t.Errorf("the audit log has %+v", meta)
	}
}

func (s *stage) testSnapshotsAndReports(t *testing.T) {
	place := filepath.Join(s.dir, "backup")
	check(t, os.Mkdir(place, 0o700))
	p := s.openView(t, "snapshots")
	p.fill("in", place)
	p.click("List")
	p.see("This place has no snapshot")
	p.change("Save a snapshot")
	p.seeNo("This place has no snapshot")
	p.click("Run a drill")
	p.see("The newest snapshot can be restored", "restored test-")
	s.instar(t, "snapshot", "schedule", "set", "nightly", "-every", "24h", "-to", place, "-keep", "30")
	p.see("24h 30 snapshots")
	p.checkAccessibility()

	p.visit("reports")
	s.instar(t, "report", "verify", p.download("Create report", "soc2-*.html"), "-key", s.keyFile())
}

func TestVulnerabilities(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := startCluster(t, node.ClusterOptions{Voters: 1, Bin: binWith(t, node.BuildScanner)})
	p := startBrowser(t).open(t, c.console(0)+"#token="+c.admin)
	p.see("No services yet")

	c.apply(t, service{Name: "shop", Version: "1", Count: 1})
	c.instar(t, "sbom", "import", "testdata/bill.cdx.json", "-of", "shop")
	c.instar(t, "advisories", "import", "testdata/advisory.json")
	p.click("1 vulnerability")
	p.see("TEST-2026-0001 high shop example-parser 1.0.0 1.0.1 open")
	p.checkAccessibility()
	p.visit("services/shop/vulnerabilities")
	p.see("TEST-2026-0001 high")
	p.checkLayouts()
	p.change("Plan a patch")
	p.see("shop refused") // its file has not changed
	p.checkLayouts()
}
