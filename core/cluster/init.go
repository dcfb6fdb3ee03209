package cluster

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Init begins a cluster with this node as its only member. The store may be new or in use. Every step finds the result
// of an earlier attempt, so Init can be repeated after a crash at any point.
func (c *Cluster) Init(ctx context.Context, meta core.Meta) (core.Joined, error) {
	if _, ok := clusterOf(c.cfg.State.View()); ok {
		if c.phase() == PhaseMember {
			return core.Joined{}, core.Errorf(core.CodeConflict, "node %q is already a member of the cluster %q",
				c.cfg.Node, c.cfg.Raft.ClusterName()).
				WithHint("`instar cluster token create` makes a token for other machines to join")
		}
		return c.joined(), c.updateRecord(c.setMember)
	}
	if !c.cfg.Raft.IsLeader() {
		return core.Joined{}, core.Errorf(core.CodeUnavailable, "the store of node %q is not ready yet", c.cfg.Node)
	}
	if err := c.updateRecord(func(r *Record) {
		r.Phase, r.Name, r.ID, r.Role = PhaseFounding, c.cfg.Raft.ClusterName(), c.cfg.Raft.ClusterID(), core.RoleVoter
	}); err != nil {
		return core.Joined{}, err
	}
	certificate, err := c.selfSign()
	if err != nil {
		return core.Joined{}, err
	}
	meta = meta.WithVerb(core.VerbClusterInit)
	if _, err := c.update(ctx, meta, func(tx *state.Tx) error {
		if _, ok := clusterOf(tx); ok {
			return nil
		}
		state.Clusters.Put(tx, core.ClusterObject, core.Cluster{
			Format: core.Format, CA: []string{c.authority.PEM()}, Level: c.cfg.Level,
			DeadAfter: core.Duration(c.cfg.DeadAfter), NodeGrace: core.Duration(c.cfg.NodeGrace),
		})
		now := c.now().UTC()
		state.Members.Put(tx, c.cfg.Node, core.Member{
			Format: core.Format, Name: c.cfg.Node, Role: core.RoleVoter, Address: c.cfg.Address,
			State: core.MemberActive, Joined: now, Since: now, Certificates: []core.Certificate{certificate},
		})
		return nil
	}); err != nil {
		return core.Joined{}, err
	}
	c.log.Info("the cluster has begun", "cluster", c.cfg.Raft.ClusterName(), "id", c.cfg.Raft.ClusterID(),
		"address", c.cfg.Address)
	return c.joined(), c.updateRecord(c.setMember)
}

func (c *Cluster) joined() core.Joined {
	out := core.Joined{
		Node: c.cfg.Node, Cluster: c.cfg.Raft.ClusterName(), ID: c.cfg.Raft.ClusterID(), Role: core.RoleVoter,
		Address: c.cfg.Address,
	}
	if authority, err := c.signer(); err == nil {
		out.CA = authority.Digest()
	}
	return out
}

// setMember makes the record that of a member.
func (c *Cluster) setMember(r *Record) {
	r.Phase, r.Name, r.ID = PhaseMember, c.cfg.Raft.ClusterName(), c.cfg.Raft.ClusterID()
	if r.Role == "" {
		r.Role = core.RoleVoter
	}
	if r.Peers == nil {
		r.Peers = map[string]string{}
	}
	r.Peers[c.cfg.Node] = c.cfg.Address
}
