package drivers

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// An artifact is a path on one of three machines, and is then deleted there. The other nodes get it from a node that
// has it.
func TestArtifactOfOneNode(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Processor(t)
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	source := filepath.Join(dir, "build", "out")
	harness.FailOn(t, os.MkdirAll(source, 0o755))
	harness.FailOn(t, os.WriteFile(filepath.Join(source, "run"), []byte("#!/bin/sh\nexec sleep 3600\n"), 0o755))
	ctx, cancel := context.WithTimeout(context.Background(), harness.MembersLimit)
	t.Cleanup(cancel)
	c, err := node.StartCluster(ctx, node.ClusterOptions{
		Bin: harness.Built.Bin, Dir: dir, Voters: 3, Config: `compute "process" "local" {}`,
		Wrap: func(i int, command []string) []string {
			if i == 2 || os.Geteuid() != 0 {
				return command // without root, they use the file until it is removed
			}
			hidden := []string{"unshare", "-m", "sh", "-c", `mount -t tmpfs none "$0" && exec "$@"`, filepath.Dir(source)}
			return append(hidden, command...)
		},
	})
	t.Cleanup(func() {
		end, cancel := context.WithTimeout(context.Background(), harness.MembersLimit)
		defer cancel()
		if err := c.Teardown(end); err != nil {
			t.Error(err)
		}
		node.KeepLogs(t, c.Nodes...)
	})
	harness.FailOn(t, err)
	second := c.Nodes[1]
	file := filepath.Join(dir, "job.hcl")
	text := `service "job" {
  count = %d
  artifact { source = %q }
  compute "process" { command = ["./run"] }
  rollout { bake = "1s" }
}`
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, text, 1, source), 0o600))
	if out, err := second.CLI(ctx, "apply", "-yes", file); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	harness.FailOn(t, os.RemoveAll(source))
	if out, err := second.CLI(ctx, "service", "scale", "job", "3"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	var on map[string]bool
	for deadline := time.Now().Add(harness.MembersLimit / 2); len(on) < 3; {
		page, err := second.API.Instances(ctx, client.List{Service: "job", Limit: 100})
		harness.FailOn(t, err)
		on = map[string]bool{}
		for _, i := range page.Items {
			if i.Status != nil && i.Status.Phase == core.InstanceRunning {
				on[i.Instance.Node] = true
			}
		}
		if time.Now().After(deadline) {
			t.Fatalf("instances run on %v only", on)
		}
		<-time.After(50 * time.Millisecond)
	}
}
