package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/platform/git/gittest"
)

const sourceBlock = `source "git" "prod" {
  url         = %q
  ca          = %q
  credentials = "git-token"
  interval    = "24h"
}`

const idleService = `service "idle" {
  compute "process" { command = ["/bin/sleep", "3600"] }
  rollout { bake = "0s" }
}`

// follow declares the source prod.
func (c *cluster) follow(t *testing.T, url, ca string) {
	c.setSecret(t, "git-token", gittest.Token)
	c.instar(t, "source", "apply", "-yes", declare(t, fmt.Sprintf(sourceBlock, url, ca)))
}

func (s *stage) testSource(t *testing.T) {
	repository := gittest.New(t)
	repository.Push(userText, gittest.Files{"idle.hcl": idleService})
	s.follow(t, repository.URL, repository.CA)

	p := s.openView(t, "sources")
	p.see("prod applied", userText, "Services idle")
	p.change("Sync")
	p.change("Pause")
	p.see("prod paused")
	repository.Push("Forget a brace", gittest.Files{"idle.hcl": strings.TrimSuffix(idleService, "}")})
	p.change("Resume")
	p.see("prod refused", "Forget a brace", "idle.hcl")
	p.checkAccessibility()
}
