package backups

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// A running cluster is restored from a snapshot, then a lost one, and then a lost one with automatic approval. The
// running instances are adopted each time, and no request through any node fails.
func TestClusterComesBackFromASnapshot(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	tr := harness.NewTrio(t)
	before := tr.Settled(t, 0, 3)
	if nodes := slices.Sorted(maps.Values(before)); !slices.Equal(nodes, tr.Names) {
		t.Fatalf("the instances are on %v", nodes)
	}
	file := filepath.Join(tr.Dir, "one.instar")
	tr.Must(t, 0, "snapshot", "save", file)
	shoppers := harness.StartCustomers(tr.Dial, tr.Addresses)
	t.Run("in place", func(t *testing.T) { restoreInPlace(t, tr, file, before) })
	t.Run("lost", func(t *testing.T) { restoreLost(t, tr, file, before) })
	t.Run("lost, rebuilt", func(t *testing.T) { rebuildLost(t, tr, file, before) })
	shoppers.Leave(t)
	tr.OnceEach(t)
	tr.OneRoot(t)
	if out := tr.Must(t, 2, "audit", "verify"); !strings.Contains(out, "VERIFIED") {
		t.Errorf("audit verify says:\n%s", out)
	}
}

// found waits until every target has reported its instances. All must be adopted, on all nodes.
func found(t *testing.T, tr *harness.Trio, before map[string]string) {
	t.Helper()
	var view core.RecoveryView
	tr.Await(t, "every target to report its instances", func() bool {
		var ok bool
		view, ok = tr.Recovery(2)
		return ok && len(view.Silent) == 0 && view.Classes[core.ClassAdopt] == len(before)
	})
	for _, f := range view.Findings {
		if f.Class != core.ClassAdopt || before[f.Instance] != f.Node {
			t.Errorf("found %+v", f)
		}
	}
	if now := tr.Births.Alive(); !harness.SameKeys(now, before) {
		t.Errorf("before the approval %v runs, before the restore it was %v", now, before)
	}
}

// kept checks that the same instances serve as before.
func kept(t *testing.T, tr *harness.Trio, before map[string]string) {
	t.Helper()
	tr.Over(t)
	if now := tr.Settled(t, 1, len(before)); !maps.Equal(now, before) {
		t.Errorf("instances %v, before it were %v", now, before)
	}
}

func restoreInPlace(t *testing.T, tr *harness.Trio, file string, before map[string]string) {
	leader, err := tr.Leader(tr.Ctx)
	harness.FailOn(t, err)
	tr.Must(t, leader, "snapshot", "restore", "-yes", file)
	found(t, tr, before)
	tr.Must(t, (leader+1)%3, "recovery", "approve", "-yes")
	kept(t, tr, before)
	harness.FailOn(t, tr.AwaitVoters(tr.Ctx, 3))
}

// rejoin adds the other nodes to the restored cluster.
func rejoin(t *testing.T, tr *harness.Trio) {
	t.Helper()
	for i, n := range tr.Nodes[1:] {
		token, err := tr.Nodes[0].API.CreateJoinToken(tr.Ctx, client.Write{}, core.JoinTokenRequest{
			Role: core.RoleVoter, Node: tr.Names[i+1],
		})
		harness.FailOn(t, err)
		if err := n.Join(tr.Ctx, token.Text); err != nil {
			t.Fatalf("%s: %v", tr.Names[i+1], err)
		}
	}
	harness.FailOn(t, tr.AwaitVoters(tr.Ctx, 3))
}

func restoreLost(t *testing.T, tr *harness.Trio, file string, before map[string]string) {
	tr.Lose(t)
	tr.Must(t, 0, "snapshot", "restore", "-yes", file)
	harness.FailOn(t, tr.Nodes[0].AwaitReady(tr.Ctx))
	hasty, cancel := context.WithTimeout(tr.Ctx, 3*time.Second) // shorter than the timeout of the client
	defer cancel()
	if _, err := tr.Nodes[0].API.ApproveRecovery(hasty, client.Write{}, core.ApproveRequest{}); err == nil {
		t.Error("approved before n2 and n3 have reported their instances")
	}
	rejoin(t, tr)
	found(t, tr, before)
	tr.Must(t, 1, "recovery", "approve", "-yes")
	kept(t, tr, before)
}

func rebuildLost(t *testing.T, tr *harness.Trio, file string, before map[string]string) {
	tr.Lose(t)
	tr.Must(t, 0, "snapshot", "restore", "-yes", "-rebuild", file)
	tr.Await(t, "n1 to be all that is known of", func() bool {
		view, ok := tr.Recovery(0)
		return ok && view.Classes[core.ClassAdopt] == 1 && len(view.Silent) == 2
	})
	rejoin(t, tr)
	kept(t, tr, before)
}
