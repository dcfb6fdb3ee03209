package backups

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// The node with a volume is lost. One of the other two stands still during the restore, so the leader loses its
// leadership after it has installed the snapshot. The command reports the effect, and the data is unpacked without a
// restart.
func TestRestoreMeetsAnElection(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	tr := harness.EmptyTrio(t, harness.Built.Bin)
	declaration, file := filepath.Join(tr.Dir, "db.hcl"), filepath.Join(tr.Dir, "one.instar")
	harness.FailOn(t, os.WriteFile(declaration, fmt.Appendf(nil, `service "db" {
  artifact { source = %q }
  compute "process" { command = ["/bin/sh", "-c", "echo kept >data/row; exec sleep 3600"] }
  volume "data" { path = "data" }
  rollout { bake = "0s" }
}`, harness.Built.Hello), 0o600))
	tr.Must(t, 0, "apply", "-yes", declaration)
	tr.Must(t, 0, "volume", "snapshot", "db")
	page, err := tr.Nodes[0].API.VolumeSnapshots(tr.Ctx, client.List{Service: "db"})
	if err != nil || len(page.Items) != 1 {
		t.Fatalf("the snapshots of db: %+v, %v", page.Items, err)
	}
	saved := page.Items[0]
	lost := slices.Index(tr.Names, saved.Node)
	tr.Must(t, lost, "snapshot", "save", file, "-volumes")
	harness.FailOn(t, tr.Nodes[lost].Kill())

	var restored *node.Node
	tr.Await(t, "a restore takes effect", func() bool {
		leader, err := tr.Leader(tr.Ctx, saved.Node)
		harness.FailOn(t, err)
		restored = tr.Nodes[leader]
		return restoreWithoutFollower(t, tr, restored, tr.Nodes[3-lost-leader], file)
	})
	tr.Await(t, "the data is unpacked", func() bool {
		return harness.Exists(filepath.Join(restored.DataDir(), "volumes", ".snapshots", "db", saved.Name))
	})
}

// restoreWithoutFollower stops the follower until the leader has stepped down, and reports whether the restore has
// taken effect. It has none if the leader steps down too early. The exit code must say which it is.
func restoreWithoutFollower(t *testing.T, tr *harness.Trio, leader, follower *node.Node, file string) bool {
	t.Helper()
	ended := make(chan struct{})
	harness.FailOn(t, follower.Pause())
	var out string
	var failure error
	go func() {
		defer close(ended)
		out, failure = leader.CLI(tr.Ctx, "snapshot", "restore", file, "-yes")
	}()
	tr.Await(t, "the leader steps down", func() bool {
		status, err := leader.API.Status(tr.Ctx)
		return err == nil && status.Leader == ""
	})
	harness.FailOn(t, follower.Continue())
	<-ended
	var origin string
	tr.Await(t, "both nodes have the same state", func() bool {
		one, err := leader.API.Status(tr.Ctx)
		other, otherErr := follower.API.Status(tr.Ctx)
		origin = one.Origin
		return err == nil && otherErr == nil && one.Origin == other.Origin
	})
	hasEffect := !strings.HasSuffix(origin, "/1")
	if hasEffect != (failure == nil) {
		t.Fatalf("I13: the state is %s, and the command reports %v\n%s", origin, failure, out)
	}
	return hasEffect
}
