package console

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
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

func (s *stage) testSource(t *testing.T) {
	repository := gittest.New(t)
	repository.Push(userText, gittest.Files{"idle.hcl": idleService})
	secret := exec.CommandContext(t.Context(), s.Nodes[0].Binary("instar"), "secret", "set", "git-token")
	secret.Env, secret.Stdin = s.Nodes[0].Environment(), strings.NewReader(gittest.Token)
	check(t, secret.Run())
	file := filepath.Join(t.TempDir(), "source.hcl")
	check(t, os.WriteFile(file, fmt.Appendf(nil, sourceBlock, repository.URL, repository.CA), 0o600))
	s.instar(t, "source", "apply", "-yes", file)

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
