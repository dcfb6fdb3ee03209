package console

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/node"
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
		return containsAll(first, texts)
	}) {
		t.Fatalf("instar %v lacks some of %q:\n%s", args, texts, out)
	}
	t.Log(out)
}

// seeProblem waits for texts on the first screen of the status and of the overview.
func (c *cluster) seeProblem(p *tab, texts ...string) {
	p.t.Helper()
	c.awaitScreen(p.t, []string{"status"}, texts...)
	p.visit("")
	p.seeFirst(texts...)
}

// expectExit runs a command once, and checks its exit code and a part of its output.
func (c *cluster) expectExit(t *testing.T, code int, text string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), c.Nodes[0].Binary("instar"), args...)
	cmd.Env = c.Nodes[0].Environment()
	out, _ := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), text) {
		t.Errorf("instar %v: %s, want %d and %q:\n%s", args, cmd.ProcessState, code, text, out)
	}
}

// startChat receives notifications. The returned function waits for one that has all texts.
func (c *cluster) startChat(t *testing.T) (await func(texts ...string)) {
	received := make(chan string, 1000)
	chat := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		received <- string(body)
	}))
	t.Cleanup(chat.Close)
	c.instar(t, "audit", "stream", "set", "chat", "-notices", "-to", chat.URL)
	return func(texts ...string) {
		t.Helper()
		if !eventually(func() bool { return len(received) > 0 && containsAll(<-received, texts) }) {
			t.Fatalf("no notification has %q", texts)
		}
	}
}

func containsAll(text string, parts []string) bool {
	return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
}

// One problem is the same in all places, from its beginning to its end.
func TestProblems(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := startCluster(t, oneNode(t))
	awaitChat := c.startChat(t)
	broken := filepath.Join(c.dir, "broken")
	file := declare(t, fmt.Sprintf(fragileService, broken))
	c.instar(t, "apply", "-yes", file)
	const ofMachine = "-ignore=disk_full,memory_low" // the test does not control these
	c.expectExit(t, 0, "ok: no problems", "status", "-check", ofMachine)
	c.expectExit(t, 1, "single_voter", "status", "-check", "-severity", "notice")
	token, err := c.api.CreateToken(t.Context(), client.Write{},
		client.NewToken{Name: "w", Role: core.AccessDeployer, Services: []string{"w"}, LimitReads: true})
	check(t, err)
	p := startBrowser(t).open(t, c.console(0)+"#token="+token.Text)

	check(t, os.WriteFile(broken, nil, 0o600))
	crash := []string{"service w is down", "FATAL: no database", "starts another instance", "instar logs w"}
	c.seeProblem(p, crash...)
	for _, args := range [][]string{{"status", "w"}, {"service", "show", "w"}, {"apply", "-yes", file}} {
		c.awaitScreen(t, args, crash...)
	}
	c.awaitScreen(t, []string{"logs", "w"}, "FATAL: no database")
	c.expectExit(t, 1, "crash_loop", "status", "-check", "-ignore", "drift")
	c.expectExit(t, 0, "ok: no problems", "status", "-check", ofMachine, "-ignore", "drift,crash_loop")
	c.expectExit(t, 3, "service w", "wait", "w", "-timeout", "3s")
	c.expectExit(t, 3, "service w", "wait", "w", "-healthy", "-timeout", "3s")
	p.visit("services/w")
	p.seeFirst(crash...)
	awaitChat("service w is down", "status 1", "instar logs w")

	check(t, os.Remove(broken))
	p.change("Restart")
	c.instar(t, "wait", "w")
	awaitChat("resolved: service w is down")
	c.expectExit(t, 0, "resolved: service w is down", "events")
	p.visit("events")
	p.see("resolved: service w is down", "the logs of w")
	p.checkLayouts()
}

func TestRollbackButtons(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := startCluster(t, node.ClusterOptions{Voters: 1})
	file := func(name, version string) string { return service{Name: name, Version: version, Count: 1}.file(t) }
	environment := declare(t, `environment "shop" { services = ["api", "web"] }`)
	c.instar(t, "apply", "-yes", environment, file("api", "1"), file("web", "1"))
	c.instar(t, "apply", "-yes", environment, file("api", "2"), file("web", "2"))
	c.failRollout(t)
	b := startBrowser(t)
	p := b.open(t, c.console(0)+"#token="+c.admin)
	p.visit("environments")
	p.see("api healthy r2", "web healthy r2")
	p.checkLayouts()
	p.click("Roll back")
	p.see("api: r2 → r1", "web: r2 → r1")
	p.visit("services/web")
	p.click("Roll back the environment")
	p.see("api: r2 → r1", "web: r2 → r1")
	p.confirm("Roll back the environment", "")
	c.awaitScreen(t, []string{"wait", "api", "web"}, "api: revision 1", "web: revision 1")

	c.seeProblem(p, "rollout mail/2 has failed", "instar rollout show mail/2")
	c.expectExit(t, 1, "with -healthy", "wait", "mail")
	c.expectExit(t, 0, "revision 1, 1 of 1 healthy", "wait", "-healthy", "mail")
	token, err := c.api.CreateToken(t.Context(), client.Write{},
		client.NewToken{Name: "mail", Role: core.AccessDeployer, Services: []string{"ma*"}})
	check(t, err)
	p = b.open(t, c.console(0)+"#token="+token.Text)
	p.visit("services/web")
	p.see("Revisions")
	p.seeNo("Restart")
	p.seeNo("Roll back")
	p.visit("services/mail")
	p.see("Restart", "never served")
	p.seeNo("Switch to r2")
}
