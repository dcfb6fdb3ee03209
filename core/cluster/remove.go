package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Remove removes a lost member. A member that is alive should leave by itself, so it is removed only with force.
func (c *Cluster) Remove(ctx context.Context, meta core.Meta, node string, force bool) (core.Receipt, error) {
	view := c.cfg.State.View()
	m, err := state.Members.Find(view, node)
	if err != nil {
		return core.Receipt{}, err
	}
	if m.State == core.MemberRemoved {
		return core.Receipt{}, core.Errorf(core.CodeConflict, "node %q was removed at %s",
			node, m.Since.Format(time.RFC3339)).WithObject(core.KindMember, node)
	}
	if node == c.cfg.Node {
		if err := c.checkRemovable(node); err != nil {
			return core.Receipt{}, err
		}
		return core.Receipt{}, core.Errorf(core.CodeConflict, "node %q is the leader and cannot remove itself", node).
			WithObject(core.KindMember, node).
			WithHint("run this there: instar cluster leave")
	}
	if c.isAlive(view, node) && !force {
		return core.Receipt{}, core.Errorf(core.CodeConflict, "node %q is reachable", node).WithObject(core.KindMember, node).
			WithHint("run this there: instar cluster leave -drain. To remove it anyway: %s",
				core.Command("cluster remove", "-force", node))
	}
	if err := c.checkRemovable(node); err != nil {
		return core.Receipt{}, err
	}
	meta = meta.WithVerb(core.VerbClusterRemove)
	reason := meta.Reason
	if reason == "" {
		reason = "removed by " + meta.Principal
	}
	return c.update(ctx, meta, func(tx *state.Tx) error {
		m, err := state.Members.Find(tx, node)
		if err != nil {
			return err
		}
		m.State, m.Since, m.Reason = core.MemberLeaving, c.now().UTC(), reason
		state.Members.Put(tx, node, m)
		return nil
	})
}

// checkRemovable refuses to remove a voter without which the other voters have no majority.
func (c *Cluster) checkRemovable(node string) error {
	view := c.cfg.State.View()
	if _, err := state.Members.Find(view, node); err != nil {
		return err
	}
	servers, err := c.cfg.Raft.Servers()
	if err != nil {
		return err
	}
	i := indexOf(servers, node)
	if i < 0 || !servers[i].Voter {
		return nil
	}
	voters, alive := c.VotersWithout(view, servers, node)
	switch {
	case voters == 0:
		return core.Errorf(core.CodeConflict, "node %q is the only voter: the cluster needs it", node).
			WithObject(core.KindMember, node).
			WithHint("to give the cluster up, stop instard and run instard teardown")
	case alive <= voters/2:
		return core.Errorf(core.CodeConflict, "without node %q only %d of %d voters are alive, which is not a majority",
			node, alive, voters).
			WithObject(core.KindMember, node).
			WithHint("start the other voters first; if most of them are lost for good: instard cluster recover")
	}
	return nil
}

// VotersWithout counts the voters other than a node, and how many of them are alive.
func (c *Cluster) VotersWithout(r state.Reader, servers []Server, node string) (voters, alive int) {
	for _, s := range servers {
		if !s.Voter || s.Node == node {
			continue
		}
		voters++
		if c.isAlive(r, s.Node) {
			alive++
		}
	}
	return voters, alive
}

// isAlive reports whether the leader considers an active member reachable.
func (c *Cluster) isAlive(r state.Reader, node string) bool {
	if node == c.cfg.Node {
		return true
	}
	m, ok := state.Members.Get(r, node)
	status, hasStatus := state.NodeStatuses.Get(r, node)
	return ok && m.State == core.MemberActive && (!hasStatus || status.State == core.NodeReady)
}

// StartRemoval marks a member as leaving. The leader's loop over the members then removes it from Raft's configuration,
// and calls FinishRemoval.
func (c *Cluster) StartRemoval(ctx context.Context, meta core.Meta, node, reason string) error {
	_, err := c.update(ctx, meta, func(tx *state.Tx) error {
		m, err := state.Members.Find(tx, node)
		if err != nil {
			return err
		}
		if m.State == core.MemberActive {
			m.State, m.Since, m.Reason = core.MemberLeaving, c.now().UTC(), reason
			state.Members.Put(tx, node, m)
		}
		return nil
	})
	return err
}

// FinishRemoval marks a member as removed, revokes its certificates, and deletes the objects in which it described
// itself.
func (c *Cluster) FinishRemoval(ctx context.Context, node, reason string) error {
	_, err := c.update(ctx, core.VerbClusterRemoved.By(controller, reason), func(tx *state.Tx) error {
		m, ok := state.Members.Get(tx, node)
		if !ok || m.State == core.MemberRemoved {
			return nil
		}
		m.State, m.Since, m.Reason, m.Drain = core.MemberRemoved, c.now().UTC(), reason, nil
		m.Certificates = slices.Clone(m.Certificates)
		for i := range m.Certificates {
			m.Certificates[i].Revoked = true
		}
		state.Members.Put(tx, node, m)
		state.Nodes.Delete(tx, node)
		state.Machines.Delete(tx, node)
		for id := range state.Drivers.By(tx, state.ByNode, node) {
			state.Drivers.Delete(tx, id)
		}
		return nil
	})
	return err
}
