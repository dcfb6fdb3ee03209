package cluster

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

func instances(ctx context.Context, t *testing.T, api *client.Client) []string {
	t.Helper()
	page, err := api.Instances(ctx, client.List{})
	harness.FailOn(t, err)
	var ids []string
	for i := range page.Items {
		ids = append(ids, page.Items[i].Instance.ID)
	}
	slices.Sort(ids)
	return ids
}

// Every instard restarts, one after the other, then the leader is killed. No request through any proxy fails, all
// writes succeed, and no instance changes.
func TestRollingRestartUnderLoad(t *testing.T) {
	soak.Only(t, soak.Raced)
	t.Parallel()
	c, ctx := harness.NewMembers(t)
	addresses := harness.Serve(ctx, t, c)
	before := instances(ctx, t, c.Nodes[0].API)
	if len(before) != 3 {
		t.Fatalf("instances %v", before)
	}
	shoppers := harness.StartCustomers(c.Dial, addresses)
	for i, n := range c.Nodes {
		other := c.Nodes[(i+1)%len(c.Nodes)]
		harness.FailOn(t, n.Stop(ctx))
		if out, err := other.CLI(ctx, "cluster", "token", "create"); err != nil {
			t.Errorf("a write while %s is down: %v\n%s", c.Names[i], err, out)
		}
		harness.FailOn(t, n.Start(ctx))
		harness.FailOn(t, c.AwaitVoters(ctx, 3))
	}
	leader, err := c.Leader(ctx)
	harness.FailOn(t, err)
	harness.FailOn(t, c.Nodes[leader].Kill())
	other := c.Nodes[(leader+1)%3]
	if out, err := other.CLI(ctx, "cluster", "token", "create"); err != nil {
		t.Errorf("a write after the leader was killed: %v\n%s", err, out)
	}
	if out, err := other.CLI(ctx, "logs", before[0]); err != nil && !strings.Contains(out, c.Names[leader]) {
		t.Errorf("the output of an instance: %v\n%s", err, out)
	}
	harness.FailOn(t, c.Nodes[leader].Start(ctx))
	harness.FailOn(t, c.AwaitVoters(ctx, 3))
	shoppers.Leave(t)
	if after := instances(ctx, t, c.Nodes[0].API); !slices.Equal(before, after) {
		t.Errorf("instances %v before, %v after", before, after)
	}
}
