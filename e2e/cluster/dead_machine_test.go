package cluster

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// The instances of a dead machine are replaced before its node is down. Those of a machine without instard are not.
func TestDeadMachineIsReplacedSooner(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	for name, want := range map[string]core.NodeState{"plug": core.NodeUnreachable, "instard": core.NodeDown} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, ctx := harness.NewMembersOf(t, harness.Built.Bin, func(o *node.ClusterOptions) { o.Member = "" })
			harness.Serve(ctx, t, m)
			leader, err := m.Leader(ctx)
			harness.FailOn(t, err)
			victim := (leader + 1) % 3

			began := time.Now()
			harness.FailOn(t, m.Nodes[victim].Kill())
			if name == "plug" {
				harness.FailOn(t, errors.Join(m.Hosts.Unplug(ctx, victim+1, true), m.Hosts.Vanish(ctx, victim+1)))
			}
			waittest.Until(t, "the other machines run all three instances", func() bool {
				first, firstErr := m.Hosts.ProcessesOf(ctx, leader+1, "hello")
				second, secondErr := m.Hosts.ProcessesOf(ctx, (leader+2)%3+1, "hello")
				harness.FailOn(t, errors.Join(firstErr, secondErr))
				return len(first)+len(second) == 3
			})
			t.Logf("replaced after %s", time.Since(began))

			status, err := m.Nodes[leader].API.ClusterStatus(ctx)
			harness.FailOn(t, err)
			at := slices.IndexFunc(status.Members, func(v core.MemberView) bool { return v.Member.Name == m.Names[victim] })
			if got := status.Members[at].Status; got.State != want {
				t.Errorf("at the replacement, the node is %s", got.Text())
			}
		})
	}
}
