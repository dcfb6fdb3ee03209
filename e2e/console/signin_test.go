package console

import (
	"bufio"
	"context"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity/sso/ssotest"
	"github.com/instarhq/instar/e2e/lib/node"
)

func (s *stage) testToken(t *testing.T) {
	p := s.open(t, s.console(0)+"#/nodes")
	p.fill("token", "instar_…")
	p.click("Sign in")
	p.see("This is not a token")
	p.checkAccessibility()

	p.fill("token", " "+s.token(t, "guest", core.AccessAuditor)+" ")
	p.click("Sign in")
	p.see("token:guest", "n1 ready leader")
	p.do(chromedp.Reload())
	p.see("token:guest", "n1 ready leader")

	s.instar(t, "token", "revoke", "guest")
	p.see("Sign in to instar")
	p.await(`sessionStorage.length === 0 && location.hash === '#/nodes'`)

	s.openView(t, "") // a sign-in in another tab counts for this one, too
	p.see("token:ops", "n1 ready leader")
}

func (s *stage) testSingleSignOn(t *testing.T) {
	p := s.open(t, s.console(0)+"?code=old&state=old")
	p.see("This sign-in did not begin in this tab")

	p.eval(`location.hash = '#/instances?q=search'`)
	p.click("Continue with single sign-on")
	p.see("sso:user@example.com operator", "2 instances")
	p.await(`location.search === ''`)

	p.click("Sign out")
	s.provider.Set(ssotest.Behavior{Refusal: "the account is locked"})
	p.click("Continue with single sign-on")
	p.see("the account is locked")
}

func (s *stage) testViewer(t *testing.T) {
	token := s.token(t, "wall", core.AccessViewer)
	p := s.open(t, s.console(0)+"#token="+token)
	p.see("token:wall", "1 violation")
	for _, view := range []string{"services/shop", "rollouts/shop/1", "snapshots", "nodes", "events"} {
		p.visit(view)
		p.await(`!document.querySelector('main button') && !document.body.innerText.includes('does not allow')`)
	}
	p.seeNo("Audit log")
	p.visit("audit")
	p.see("token:wall has the role viewer, which does not allow")

	for query, want := range map[string]string{
		"kind=service": "200", "kind=service&at=1": "403", "kind=token": "403", "kind=secret_value": "403",
	} {
		if got := p.eval(`(await fetch(%q, { headers: { Authorization: %q } })).status`,
			"/v1/objects?"+query, "Bearer "+token); got != want {
			t.Errorf("objects with %s: status %s, want %s", query, got, want)
		}
	}
}

// The token leaves the address. A second tab needs none, and is signed out with the first.
func (s *stage) testConsoleCommand(t *testing.T) {
	command := exec.CommandContext(t.Context(), s.Nodes[0].Binary("instar"), "console")
	command.Env = s.Nodes[0].Environment()
	out, err := command.StdoutPipe()
	check(t, err)
	check(t, command.Start())
	t.Cleanup(func() { _ = command.Wait() })
	address, err := bufio.NewReader(out).ReadString('\n')
	check(t, err)

	first := s.open(t, strings.TrimSpace(address))
	first.await(`location.hash === '#/'`)
	second := s.open(t, first.eval(`location.href`)+"scaling/search")
	second.change("Suspend")
	second.see("Suspended by local:")
	second.change("Resume")
	second.seeNo("Suspended by")
	first.click("Sign out")
	second.see("Sign in to instar")
}

// instard -dev has no members, and at first no services.
func (s *stage) testDevelopmentNode(t *testing.T) {
	dev, err := node.Start(t.Context(), node.Options{Bin: built.bin, DataDir: filepath.Join(s.dir, "dev")})
	if dev != nil {
		t.Cleanup(func() { check(t, dev.Teardown(context.WithoutCancel(t.Context()))) })
	}
	check(t, err)
	alone := cluster{api: dev.API}
	p := s.open(t, alone.consoleBehind(t,
		func(w http.ResponseWriter, r *http.Request, next http.Handler) { next.ServeHTTP(w, r) }))
	p.see("No services yet", "Ready nodes 1 of 1")
	for _, view := range []string{
		"rollouts", "scaling", "instances", "events", "time", "audit", "policies", "vulnerabilities", "nodes",
	} {
		p.visit(view)
		p.await(`document.querySelector('.card') && !/undefined|NaN/.test(document.body.innerText)`)
	}
}
