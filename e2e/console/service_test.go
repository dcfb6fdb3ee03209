package console

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

const secretValue = "open-sesame"

// ledgerBlocks gives a service something for each tab.
const ledgerBlocks = `env = { SHOP = service.shop.address, PASSWORD = secret.db }
  volume "data" { path = "data" }`

const reportTask = `task "report" {
    schedule = "0 0 1 1 *"
    command  = ["/bin/sh", "-c", "echo no mail server; exit 1"]
  }`

var serviceTabs = []string{"", "logs", "declaration", "tasks", "data", "vulnerabilities"}

func TestServicePage(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	options := node.ClusterOptions{Voters: 1, Bin: binWith(t, node.BuildMetrics), Config: `metrics "instar" "local" {}`}
	s := &stage{cluster: startCluster(t, options), browser: startBrowser(t)}
	shop := service{Name: "shop", Version: "1", Count: 2, Port: freePort(t)}
	s.apply(t, shop)
	startLoad(t, shop, 20)
	s.setSecret(t, "db", secretValue, "-service", "ledger")
	s.applyScript(t, "ledger", "echo 'error: <img src=x>'; echo started; exec sleep 3600", "")
	s.applyScript(t, "ledger", "echo error: again; exec sleep 3600", ledgerBlocks)
	t.Run("logs and declaration", s.testLogsAndDeclaration)
	t.Run("tasks", s.testTasks)
	t.Run("data", s.testData)
	t.Run("summary", func(t *testing.T) { s.testSummary(t, shop) })
	t.Run("roles", s.testRoles)
}

func (s *stage) testSummary(t *testing.T, shop service) {
	shop.Version = "2"
	s.apply(t, shop)
	p := s.openView(t, "services/shop")
	p.see("Is called by ledger")
	p.await(`document.querySelector('a[href="http://shop.example:%d/"]')`, shop.Port)
	for _, period := range []string{"15m", "24h"} { // from the nodes, and from the metrics driver
		p.visit("services/shop?since=" + period)
		p.await(`document.querySelectorAll('.plot').length === 4`)
		p.await(`/second: at most [1-9]\d\..*Rollout shop.2 of revision 2/.test(document.querySelector('.plot').ariaLabel)`)
		p.checkLayouts()
	}
	for _, window := range []string{"soon", "-1h", "1s", "9000h"} {
		p.await(`(await (await fetch(%q, { headers: { Authorization: %q } })).text()).includes('not a valid window')`,
			"/v1/services/shop/load?window="+window, "Bearer "+s.admin)
	}
	p.change("Begin maintenance")
	p.see("service shop shows its maintenance page", "It answers with the maintenance page")
	p.change("End maintenance")
	p.seeNo("maintenance page")
	p.click("ledger")
	p.see("Calls shop healthy")

	p.visit("nodes")
	p.see("volume ledger/data has no copy", "no other node carries route shop", "used in "+s.Nodes[0].DataDir())
	p.checkLayouts()
	p.click("Drain")
	p.see("ledger: 1 instance cannot move", "shop: 2 instances")
	p.checkLayouts()
}

func (s *stage) testLogsAndDeclaration(t *testing.T) {
	p := s.openView(t, "services/ledger/logs")
	p.see("error: <img src=x>", "started", "error: again")
	p.checkLayouts()
	p.fill("q", "error")
	p.click("Search")
	p.seeNo("started")
	saved, err := os.ReadFile(p.download("Download", "ledger.log"))
	if err != nil || strings.Count(string(saved), " error: ") != 2 {
		t.Errorf("the download has %q: %v", saved, err)
	}
	p.click("Declaration")
	p.see("db current 1 of 1", `service "ledger" {`, `volume "data"`)
	p.seeNo(secretValue)
	p.checkLayouts()
	p.visit("services/ledger/declaration?revision=1")
	p.see("echo started")
}

func (s *stage) testTasks(t *testing.T) {
	s.applyScript(t, "cron", "exec sleep 3600", reportTask+"\n"+`task "wait" { command = ["/bin/sleep", "3600"] }`)
	p := s.openView(t, "services/cron/tasks")
	p.change("Run")
	p.see("task report has failed", "Last lines no mail server")
	p.change("Pause")
	p.change("Resume")
	s.instar(t, "task", "run", "-detach", "cron", "wait")
	p.change("Stop")
	p.see("cancelled")
	p.checkLayouts()
}

// initBackups returns the folder of the new repository.
func (c *cluster) initBackups(t *testing.T) string {
	repository := filepath.Join(c.dir, "repository")
	c.instar(t, "backup", "init", repository, "-password-file", declare(t, "a long password for the test"))
	return repository
}

func (s *stage) testData(t *testing.T) {
	file := func() string {
		v, err := s.api.Volume(t.Context(), "ledger", "data")
		check(t, err)
		return filepath.Join(s.Nodes[0].DataDir(), "volumes/ledger/data", strconv.Itoa(v.Volume.Number), "balance")
	}
	write := func(text string) { check(t, os.WriteFile(file(), []byte(text), 0o600)) }
	p := s.openView(t, "services/ledger/data")
	restore := func(kind string) {
		write("damaged")
		p.click("Restore " + kind)
		p.see("gets the data of")
		p.checkLayouts()
		p.confirm("Restore "+kind, "")
		if !eventually(func() bool { text, _ := os.ReadFile(file()); return string(text) == kind }) {
			t.Fatalf("the data of the %s is not back\n%s", kind, p.eval(pageText))
		}
		s.instar(t, "wait", "ledger")
	}
	p.see("ledger/data n1 none", "never")
	write("snapshot")
	p.change("Take a snapshot")
	p.see("Restore snapshot")
	s.instar(t, "wait", "ledger")
	restore("snapshot")

	write("backup")
	s.initBackups(t)
	s.instar(t, "backup", "schedule", "yearly", "-at", "0 3 29 2 *", "-keep-daily", "14")
	p.visit("backups")
	p.change("Back up now")
	p.see("create succeeded", "keeps 14 daily")
	p.change("Check")
	p.see("check succeeded")
	if os.Geteuid() == 0 {
		p.change("Run a drill")
		p.see("ledger started, data not checked")
	}
	p.checkLayouts()
	p.click("ledger")
	restore("backup")
	p.see("restore ledger succeeded")
	p.checkLayouts()
}

// No view of the menu shows a refusal, and only those who may change something have buttons for it.
func (s *stage) testRoles(t *testing.T) {
	const changes = `[...document.querySelectorAll('main button')].map((button) => button.textContent)
		.filter((label) => !/^(Search|Download|Show all)/.test(label))`
	for _, c := range []struct {
		token     client.NewToken
		canChange bool
	}{
		{client.NewToken{Name: "owner", Role: core.AccessDeployer, Services: []string{"ledger"}, LimitReads: true}, true},
		{client.NewToken{Name: "other", Role: core.AccessDeployer, Services: []string{"shop"}}, false},
		{client.NewToken{Name: "wall", Role: core.AccessViewer, Services: []string{"ledger"}, LimitReads: true}, false},
		{client.NewToken{Name: "auditor", Role: core.AccessAuditor}, false},
		{client.NewToken{Name: "operator", Role: core.AccessOperator}, true},
	} {
		t.Run(c.token.Name, func(t *testing.T) {
			token, err := s.api.CreateToken(t.Context(), client.Write{}, c.token)
			check(t, err)
			p := s.open(t, s.console(0)+"#token="+token.Text)
			views := []string{"environments", "patches", "certificates", "backups", "volumes", "nodes", "nodes/n1"}
			for _, name := range serviceTabs {
				views = append(views, "services/ledger/"+name)
			}
			for _, view := range views {
				if view != "services/ledger/" && p.eval(`document.querySelector('a[href="#/%s"]')`, view) == "null" {
					continue
				}
				p.visit(view)
				refused := p.eval(`performance.getEntries().filter((e) => e.responseStatus === 403).map((e) => e.name)`)
				if buttons := p.eval(changes); refused != "" || buttons != "" && !c.canChange {
					t.Errorf("%s has the buttons %q; refused: %q", view, buttons, refused)
				}
			}
			p.await(changes+".includes('Restart') === %t", c.canChange)
		})
	}
}

func TestFailoverButton(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := startCluster(t, withWorker(t))
	c.loseData(t)
	p := startBrowser(t).open(t, c.console(0)+"#token="+c.admin)
	p.visit("services/db/data")
	p.see("can start from a copy", "never verified")
	p.click("Fail over")
	p.see("Fail over db from n2 to n1", "This loses up to", "I have made sure that n2 is off")
	p.checkLayouts()
	p.await(`!document.querySelector('dialog form').checkValidity()`)
	p.eval(`document.getElementsByName('off')[0].click()`)
	p.confirm("Fail over", "n2 has burnt")
	p.see("The failover from n2 to n1 succeeded", "db/data n1")
	p.checkLayouts()
}

func TestPatchButtons(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := startCluster(t, withFailingUpdate(t))
	p := startBrowser(t).open(t, c.console(0)+"#token="+c.admin)
	p.visit("patches")
	p.see("machine n1 needs a restart", "machine n2 needs a restart")
	p.change("Plan for machines")
	p.change("Withdraw")
	p.see("cancelled")
	p.change("Plan for machines")
	p.click("Run")
	p.see("One machine after the other")
	p.checkLayouts()
	p.confirm("Run", "")
	p.see("node n2 failed", "dpkg was interrupted")
	p.checkLayouts()
}

func TestRenewButton(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := startCluster(t, withDeadAuthority(t))
	c.orderCertificate(t)
	p := startBrowser(t).open(t, c.console(0)+"#token="+c.admin)
	p.visit("certificates")
	p.see("shop.example.com failed secure")
	p.click("Renew")
	p.confirm("Renew", "the authority is back")
	p.visit("audit")
	p.see("the authority is back")
}
