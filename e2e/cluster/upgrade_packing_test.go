package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/history"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// An old history is packed only when the last member is upgraded. A checkpoint from before still proves the log.
func TestHistoryIsPackedAfterTheLastUpgrade(t *testing.T) {
	soak.Only(t)
	before, now := versions(t)
	c, ctx := harness.Neighbours(t, func(o *node.ClusterOptions) { o.Bin, o.Voters = before, 1 })
	first := c.Nodes[0]
	path := filepath.Join(first.DataDir(), "store", "state.db")
	must := func(n *node.Node, args ...string) {
		t.Helper()
		if out, err := n.CLI(ctx, args...); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	awaitLog := func(n *node.Node, text string) {
		waittest.Until(t, text, func() bool { return strings.Contains(n.Log(10_000), text) })
	}

	harness.FailOn(t, first.Stop(ctx))
	harness.FailOn(t, history.Append(ctx, first.DataDir(), history.Options{Records: 250_000}))
	harness.FailOn(t, first.Start(ctx))
	token, err := first.API.CreateJoinToken(ctx, client.Write{}, core.JoinTokenRequest{Role: core.RoleWorker, Uses: 1})
	harness.FailOn(t, err)
	second, err := c.Add(ctx)
	harness.FailOn(t, err)
	harness.FailOn(t, second.Join(ctx, token.Text))

	head, err := first.API.Head(ctx, 0)
	harness.FailOn(t, err)
	text, err := audit.SignCheckpoint(head)
	harness.FailOn(t, err)
	checkpoint := filepath.Join(t.TempDir(), "checkpoint")
	harness.FailOn(t, os.WriteFile(checkpoint, []byte(text), 0o600))

	// Packing would begin right after the check.
	harness.FailOn(t, first.Stop(ctx))
	harness.FailOn(t, os.Truncate(first.LogPath(), 0))
	first.Use(now)
	harness.FailOn(t, first.Start(ctx))
	awaitLog(first, "the store is checked")
	must(first, "audit", "verify")
	harness.FailOn(t, first.Stop(ctx))

	db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: true})
	harness.FailOn(t, err)
	var unpacked int64
	harness.FailOn(t, db.View(func(tx *bolt.Tx) error {
		unpacked = tx.Size()
		if tx.Bucket([]byte("blocks")) != nil {
			t.Error("the history is packed beside an older member")
		}
		return nil
	}))
	harness.FailOn(t, db.Close())

	harness.FailOn(t, first.Start(ctx))
	second.Use(now)
	harness.FailOn(t, second.Restart(ctx))
	for _, n := range c.Nodes {
		awaitLog(n, "the state file is compacted")
		must(n, "audit", "verify", "-against", checkpoint)
	}

	info, err := os.Stat(path)
	harness.FailOn(t, err)
	if info.Size() > unpacked*2/3 {
		t.Errorf("%d bytes became %d", unpacked, info.Size())
	}
}
