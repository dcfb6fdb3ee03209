package console

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

const manualCanary = `strategy = "canary"
approval {}
step {
  weight = 10
  pause  = "manual"
}
step {
  weight = 30
  pause  = "manual"
}
step {
  weight = 60
  pause  = "manual"
}`

// seeCanary waits until both the steps and the traffic show a weight for revision 2.
func (p *tab) seeCanary(weight int) {
	p.t.Helper()
	p.see(fmt.Sprintf("current Canary %d%%", weight), fmt.Sprintf("%d%% to r2", weight))
}

func (s *stage) testCanary(t *testing.T) {
	cart := service{Name: "cart", Version: "1", Count: 2, Port: freePort(t)}
	s.apply(t, cart)
	run := startLoad(t, cart, 30)
	p := s.openView(t, "")
	cart.Version, cart.Rollout = "2", manualCanary
	s.apply(t, cart, "-detach")

	p.click("Review: Revision 2 of cart needs a decision")
	p.see("100% to r1", "r2 2 of 2 healthy")
	p.click("Approve")
	p.confirm("Approve", userText)
	p.seeCanary(10)
	p.see("by token:ops: " + userText)
	p.change("Pause")
	p.see("cart/2 paused")
	p.checkAccessibility()
	p.change("Resume")
	p.see("cart/2 canary")

	// A colleague is faster. The open dialog must not end the next step.
	p.click("Promote")
	s.instar(t, "rollout", "promote", "cart")
	p.seeCanary(30)
	p.click("Promote")
	p.see("in another step by now")
	p.click("Cancel")

	p.change("Promote")
	p.seeCanary(60)
	p.change("Promote")
	p.see("100% to r2", "Revision 2 has taken over")
	p.await(`!document.querySelector('[aria-current=step]')`)
	p.change("Roll back")
	p.see("cart/3", "100% to r1", "Revision 1 has taken over")

	cart.Version = "3"
	s.apply(t, cart, "-detach")
	p.click("Newest rollout")
	p.change("Approve")
	p.see("10% to r3")
	p.change("Roll back")
	p.see("100% to r1")
	p.await(`/cart.4 (failed|rolled back)/.test(` + pageText + `)`)

	cart.Version = "4"
	s.apply(t, cart, "-detach")
	p.click("Newest rollout")
	p.change("Reject")
	p.see("rejected by token:ops")

	if result := run.Stop(); result.Failed() > 0 || len(result.Records) == 0 {
		t.Errorf("%d of %d requests failed: %v", result.Failed(), len(result.Records), result.Failures(5))
	}
}

// The console has the same sentence as the terminal.
func (s *stage) testFailedRollout(t *testing.T) {
	broken := service{
		Name: "mail", Version: "1", Count: 1, Env: `SHOP_CRASH = "no database"`, Rollout: `progress_deadline = "2s"`,
	}
	out, err := s.Nodes[0].CLI(t.Context(), "apply", "-yes", broken.file(t))
	sentence := strings.Join(strings.Fields(regexp.MustCompile(`(?m)^rollout mail/1 failed: .+`).FindString(out)), " ")
	if err == nil || sentence == "" {
		t.Fatalf("the rollout has not failed: %v\n%s", err, out)
	}
	p := s.openView(t, "?concerns=all")
	p.see(sentence)
	p.visit("rollouts/mail/1")
	p.see(sentence)
	p.checkAccessibility()
}
