package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// The client is often upgraded first. It must still say what is wrong.
func TestStatusOfTheLastRelease(t *testing.T) {
	soak.Only(t, soak.Upgrade)
	t.Parallel()
	s := newSite(t, releasedBinaries(t))
	broken, file := filepath.Join(s.dir, "broken"), filepath.Join(s.dir, "w.hcl")
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "w" {
  compute "process" { command = ["/bin/sh", "-c", "until [ -e %s ]; do sleep 0.2; done; exit 7"] }
  rollout { bake = "0s" }
}`, broken), 0o600))
	if out, err := s.Nodes[0].CLI(s.ctx, "apply", "-yes", file); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	awaitNewClient(t, s.Nodes[0], "status -check w", 0, "no problems")
	harness.FailOn(t, os.WriteFile(broken, nil, 0o600))
	for command, code := range map[string]int{"status": 0, "status w": 0, "status -check": 1} {
		awaitNewClient(t, s.Nodes[0], command, code, "has failed", "status 7", "starts another instance")
	}
}

// awaitNewClient repeats a command of the current client until it has an exit code, and prints all texts.
func awaitNewClient(t *testing.T, n *node.Node, command string, code int, texts ...string) {
	t.Helper()
	waittest.For(t, "instar "+command, func() error {
		cmd := exec.CommandContext(t.Context(), filepath.Join(harness.Built.Bin, "instar"), strings.Fields(command)...)
		cmd.Env = n.Environment()
		out, _ := cmd.CombinedOutput()
		for _, text := range texts {
			if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), text) {
				return fmt.Errorf("%s, want %d and %q:\n%s", cmd.ProcessState, code, text, out)
			}
		}
		return nil
	})
}
