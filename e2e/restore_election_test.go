package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
)

// The node with a volume is lost. One of the other two stands still during the restore, so the leader loses its
// leadership after it has installed the snapshot. The command reports the effect, and the data is unpacked without a
// restart.
func TestRestoreMeetsAnElection(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	tr := emptyTrio(t, built.bin)
	declaration, file := filepath.Join(tr.dir, "db.hcl"), filepath.Join(tr.dir, "one.instar")
	failOn(t, os.WriteFile(declaration, fmt.Appendf(nil, `service "db" {
  artifact { source = %q }
  compute "process" { command = ["/bin/sh", "-c", "echo kept >data/row; exec sleep 3600"] }
  volume "data" { path = "data" }
  rollout { bake = "0s" }
}`, built.hello), 0o600))
	tr.must(t, 0, "apply", "-yes", declaration)
	tr.must(t, 0, "volume", "snapshot", "db")
	page, err := tr.Nodes[0].API.VolumeSnapshots(tr.ctx, client.List{Service: "db"})
	if err != nil || len(page.Items) != 1 {
		t.Fatalf("the snapshots of db: %+v, %v", page.Items, err)
	}
	saved := page.Items[0]
	lost := slices.Index(tr.Names, saved.Node)
	tr.must(t, lost, "snapshot", "save", file, "-volumes")
	failOn(t, tr.Nodes[lost].Kill())

	var restored *node.Node
	tr.await(t, "a restore takes effect", func() bool {
		leader, err := tr.Leader(tr.ctx, saved.Node)
		failOn(t, err)
		restored = tr.Nodes[leader]
		return tr.restoreWithoutFollower(t, restored, tr.Nodes[3-lost-leader], file)
	})
	tr.await(t, "the data is unpacked", func() bool {
		return exists(filepath.Join(restored.DataDir(), "volumes", ".snapshots", "db", saved.Name))
	})
}

// restoreWithoutFollower stops the follower until the leader has stepped down, and reports whether the restore has
// taken effect. It has none if the leader steps down too early. The exit code must say which it is.
func (tr *trio) restoreWithoutFollower(t *testing.T, leader, follower *node.Node, file string) bool {
	t.Helper()
	ended := make(chan struct{})
	failOn(t, follower.Pause())
	var out string
	var failure error
	go func() {
		defer close(ended)
		out, failure = leader.CLI(tr.ctx, "snapshot", "restore", file, "-yes")
	}()
	tr.await(t, "the leader steps down", func() bool {
		status, err := leader.API.Status(tr.ctx)
		return err == nil && status.Leader == ""
	})
	failOn(t, follower.Continue())
	<-ended
	var origin string
	tr.await(t, "both nodes have the same state", func() bool {
		one, err := leader.API.Status(tr.ctx)
		other, otherErr := follower.API.Status(tr.ctx)
		origin = one.Origin
		return err == nil && otherErr == nil && one.Origin == other.Origin
	})
	hasEffect := !strings.HasSuffix(origin, "/1")
	if hasEffect != (failure == nil) {
		t.Fatalf("I13: the state is %s, and the command reports %v\n%s", origin, failure, out)
	}
	return hasEffect
}
