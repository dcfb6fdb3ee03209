package restore

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/aside"
	"github.com/instarhq/instar/core/state/loop"
)

// checkUnused returns an error unless the node is standalone, and only instard itself has written to its log. Such a
// node has founded a cluster at its first start, and nothing is lost if it gives that up.
func (n *Node) checkUnused(ctx context.Context) error {
	used := func(why string) error {
		return core.Errorf(core.CodeConflict, "node %s is not empty: %s", n.Name, why).
			WithHint("a lost cluster needs an instard that has started with %s; `%s` restores data into a running cluster",
				aside.NewDataDir, core.Command("backup restore", "SERVICE"))
	}
	if n.Address != "" {
		return used("it is a member of the cluster " + n.Store.ClusterName())
	}
	for seq := uint64(1); seq <= n.Store.Seq(); seq++ {
		record, err := n.Store.Record(ctx, seq)
		if err != nil {
			return err
		}
		if by := record.Txn.Meta.Principal; by != loop.Principal && by != "agent:"+n.Name {
			return used("its log has " + record.Txn.Meta.Verb + " by " + by)
		}
	}
	return nil
}
