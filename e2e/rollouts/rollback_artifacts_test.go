package rollouts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// A folder is edited in place and deployed again and again. After the node has pruned its artifacts, the last three
// deploys and a checkpoint still start.
func TestRollbackAfterPruning(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	c := harness.NewCluster(t)
	folder, started := filepath.Join(c.Dir, "app"), harness.NewFileRegister(t, filepath.Join(c.Dir, "started")).URL
	harness.FailOn(t, os.Mkdir(folder, 0o755))
	file := filepath.Join(c.Dir, "app.hcl")
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "app" {
  artifact { source = %q }
  compute "process" { command = ["./run"] }
  rollout {
    strategy = "rolling"
    bake     = "0s"
  }
}`, folder), 0o600))
	for version := 1; version <= 5; version++ {
		script := fmt.Sprintf("#!/bin/sh\necho %d >%s\nexec sleep 3600\n", version, started)
		harness.FailOn(t, os.WriteFile(filepath.Join(folder, "run"), []byte(script), 0o755))
		c.Must("apply", "-yes", file)
		if version == 1 {
			c.Must("checkpoint", "create", "first")
		}
	}
	harness.FailOn(t, waittest.Poll(t.Context(), 3*harness.Patience, "the node to prune", waittest.Check(func() bool {
		return strings.Contains(c.Node.Log(1000), "pruned artifacts")
	})))

	c.FailsSaying([]string{"rollback", "app", "-to", "2"}, "has changed since it was pinned")
	for _, step := range []struct{ command, version string }{
		{"rollback app", "4"}, {"rollback app -to 3", "3"}, {"checkpoint restore first -yes", "1"},
	} {
		c.Must(strings.Fields(step.command)...)
		if got, err := os.ReadFile(started); strings.TrimSpace(string(got)) != step.version {
			t.Errorf("instar %s has started version %s (%v), want %s", step.command, got, err, step.version)
		}
	}
}
