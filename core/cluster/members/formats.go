package members

import (
	"context"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// raiseLevel raises the level of stored formats when every member can read it.
func (c *controller) raiseLevel(ctx context.Context, view *state.View, now core.Cluster, _ []cluster.Server) error {
	level := c.Level
	for name, m := range state.Members.All(view) {
		if m.State == core.MemberRemoved {
			continue
		}
		node, there := state.Nodes.Get(view, name)
		if !there {
			return nil // its agent has not reported yet
		}
		level = min(level, max(node.Level, 1))
	}
	if level <= now.Level {
		return nil
	}
	_, err := c.State.Update(ctx,
		core.VerbClusterRaise.By(loop.Principal, fmt.Sprintf("every member reads level %d", level)),
		func(tx *state.Tx) error {
			c, there := state.Clusters.Get(tx, core.ClusterObject)
			if there && c.Level < level {
				c.Level = level
				state.Clusters.Put(tx, core.ClusterObject, c)
			}
			return nil
		})
	return err
}

// deleteExpired deletes expired certificates and join tokens, and removed members whose certificates have all expired.
func (c *controller) deleteExpired(ctx context.Context, view *state.View, _ core.Cluster, _ []cluster.Server) error {
	now := c.Now()
	stale := func(r state.Reader) (members []core.Member, tokens []string) {
		for _, m := range state.Members.All(r) {
			if slices.ContainsFunc(m.Certificates, func(x core.Certificate) bool { return now.After(x.NotAfter) }) {
				members = append(members, m)
			}
		}
		for id, t := range state.JoinTokens.All(r) {
			if now.After(t.Expires) {
				tokens = append(tokens, id)
			}
		}
		return members, tokens
	}
	if members, tokens := stale(view); len(members)+len(tokens) == 0 {
		return nil
	}
	_, err := c.State.Update(ctx, core.VerbClusterPrune.By(loop.Principal, ""), func(tx *state.Tx) error {
		members, tokens := stale(tx)
		for _, m := range members {
			m.Certificates = slices.DeleteFunc(slices.Clone(m.Certificates),
				func(x core.Certificate) bool { return now.After(x.NotAfter) })
			if m.State == core.MemberRemoved && len(m.Certificates) == 0 {
				state.Members.Delete(tx, m.Name)
				continue
			}
			state.Members.Put(tx, m.Name, m)
		}
		for _, id := range tokens {
			state.JoinTokens.Delete(tx, id)
		}
		return nil
	})
	return err
}
