package console

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
)

// fragileService exits while a file exists.
const fragileService = `service "w" {
  compute "process" {
    command = ["/bin/sh", "-c", "until [ -e %s ]; do sleep 0.2; done; echo FATAL: no database; exit 1"]
  }
  rollout { bake = "0s" }
}`

func declare(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "instar.hcl")
	check(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// awaitScreen repeats a command until its first 24 lines have all texts.
func (c *cluster) awaitScreen(t *testing.T, args []string, texts ...string) {
	t.Helper()
	var out string
	if !eventually(func() bool {
		out, _ = c.Nodes[0].CLI(t.Context(), args...)
		lines := strings.Split(out, "\n")
		first := strings.Join(lines[:min(24, len(lines))], "\n")
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(first, text) })
	}) {
		t.Fatalf("instar %v lacks some of %q:\n%s", args, texts, out)
	}
	t.Log(out)
}

// seeProblem waits for texts in the status and in the overview.
func (c *cluster) seeProblem(p *tab, texts ...string) {
	p.t.Helper()
	c.awaitScreen(p.t, []string{"status"}, texts...)
	p.visit("")
	p.see(texts...)
}

func TestProblems(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := startCluster(t, node.ClusterOptions{Voters: 3})
	broken := filepath.Join(c.dir, "broken")
	file := declare(t, fmt.Sprintf(fragileService, broken))
	c.instar(t, "apply", "-yes", file)
	c.instar(t, "status", "-check", "-severity", "critical")
	p := startBrowser(t).open(t, c.console(0)+"#token="+c.admin)

	check(t, os.WriteFile(broken, nil, 0o600))
	crash := []string{"service w is down", "FATAL: no database", "starts another instance", "instar logs w"}
	c.seeProblem(p, crash...)
	for _, args := range [][]string{{"status", "w"}, {"service", "show", "w"}, {"apply", "-yes", file}} {
		c.awaitScreen(t, args, crash...)
	}
	for _, args := range [][]string{{"status", "-check"}, {"wait", "w", "-timeout", "1s"}} {
		if out, err := c.Nodes[0].CLI(t.Context(), args...); err == nil || !strings.Contains(out, "service w") {
			t.Errorf("instar %v: %v\n%s", args, err, out)
		}
	}
	p.visit("services/w")
	p.see(crash...)
	p.emulate(phone, "dark")
	p.await(`[...document.querySelectorAll('.table')].every((table) => table.scrollWidth <= table.clientWidth)`)
	p.checkAccessibility()
	check(t, os.Remove(broken))
	p.change("Restart")
	c.instar(t, "wait", "w")
	p.visit("nodes")
	p.see("free in " + c.Nodes[2].DataDir())

	check(t, c.Nodes[2].Kill())
	c.seeProblem(p, "voter n3 cannot be reached", "instar cluster remove n3", "no further voter may fail")
	check(t, c.Nodes[1].Kill())
	c.seeProblem(p, "no leader since", "n2 and n3 do not answer", "start instard on n2 and n3 again")
}

func TestRollbackButtons(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := startCluster(t, node.ClusterOptions{Voters: 1})
	file := func(name, version string) string { return service{Name: name, Version: version, Count: 1}.file(t) }
	environment := declare(t, `environment "shop" { services = ["api", "web"] }`)
	c.instar(t, "apply", "-yes", environment, file("api", "1"), file("web", "1"), file("mail", "1"))
	c.instar(t, "apply", "-yes", environment, file("api", "2"), file("web", "2"))
	c.apply(t, service{
		Name: "mail", Version: "2", Count: 1, Env: `SHOP_CRASH = "no database"`, Rollout: `progress_deadline = "2s"`,
	}, "-detach")
	b := startBrowser(t)
	p := b.open(t, c.console(0)+"#token="+c.admin)
	p.visit("services/web")
	p.click("Roll back the environment")
	p.see("api: r2 → r1", "web: r2 → r1")
	p.confirm("Roll back the environment", "")
	c.awaitScreen(t, []string{"wait", "api", "web"}, "api: revision 1", "web: revision 1")

	c.seeProblem(p, "rollout mail/2 has failed", "instar rollout show mail/2")
	token, err := c.api.CreateToken(t.Context(), client.Write{},
		client.NewToken{Name: "mail", Role: core.AccessDeployer, Services: []string{"ma*"}})
	check(t, err)
	p = b.open(t, c.console(0)+"#token="+token.Text)
	p.visit("services/web")
	p.see("Revisions")
	p.seeNo("Restart")
	p.seeNo("Roll back")
	p.visit("services/mail")
	p.click("Switch to r2")
	p.see("Revision 2 has failed before", "SHOP_CRASH")
}
