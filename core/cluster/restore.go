package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// A snapshot has the members, certificates, drains and node statuses of its time. They must not come back with the
// services. The functions below compute the writes that correct them. The writes belong into the first record after the
// restored ones, so that the old members are never in force.

// lister reads the objects of a kind, from a store or from a snapshot.
type lister interface {
	List(ctx context.Context, kind core.Kind, prefix string, at uint64) ([]core.Object, error)
}

// KeepMembership returns the writes that keep the current membership when a running cluster restores a snapshot.
func KeepMembership(ctx context.Context, current, snapshot lister) ([]core.Op, error) {
	var ops []core.Op
	for _, kind := range []core.Kind{core.KindCluster, core.KindMember, core.KindJoinToken, core.KindNodeStatus} {
		objects, err := current.List(ctx, kind, "", 0)
		if err != nil {
			return nil, err
		}
		ops = appendPuts(ops, objects)
		ops, err = appendDeletes(ctx, ops, kind, snapshot, objects)
		if err != nil {
			return nil, err
		}
	}
	// Members write their own Node and Driver objects again. Those of former members are deleted.
	for _, kind := range []core.Kind{core.KindNode, core.KindDriver} {
		objects, err := current.List(ctx, kind, "", 0)
		if err != nil {
			return nil, err
		}
		ops, err = appendDeletes(ctx, ops, kind, snapshot, objects)
		if err != nil {
			return nil, err
		}
	}
	return ops, nil
}

// KeepTokens returns the writes that keep the current API tokens: tokens that were revoked after the snapshot stay
// revoked, and newer ones stay valid.
func KeepTokens(ctx context.Context, current, snapshot lister) ([]core.Op, error) {
	objects, err := current.List(ctx, core.KindToken, "", 0)
	if err != nil {
		return nil, err
	}
	return appendDeletes(ctx, appendPuts(nil, objects), core.KindToken, snapshot, objects)
}

// CountRestoredTokens counts the API tokens of a snapshot that are valid again after the restore, because none of its
// writes changes them.
func CountRestoredTokens(ctx context.Context, snapshot lister, writes []core.Op) (int, error) {
	tokens, err := snapshot.List(ctx, core.KindToken, "", 0)
	return len(slices.DeleteFunc(tokens, func(o core.Object) bool {
		return slices.ContainsFunc(writes, func(op core.Op) bool { return op.Kind == core.KindToken && op.ID == o.ID })
	})), err
}

func appendPuts(ops []core.Op, objects []core.Object) []core.Op {
	for _, o := range objects {
		ops = append(ops, core.Op{Kind: o.Kind, ID: o.ID, Value: o.Value, IfSeq: core.AnySeq})
	}
	return ops
}

// appendDeletes adds deletes of the objects in a snapshot that are not among the current ones.
func appendDeletes(
	ctx context.Context, ops []core.Op, kind core.Kind, snapshot lister, current []core.Object,
) ([]core.Op, error) {
	isCurrent := map[string]bool{}
	for _, o := range current {
		isCurrent[o.ID] = true
	}
	restored, err := snapshot.List(ctx, kind, "", 0)
	if err != nil {
		return nil, err
	}
	for _, o := range restored {
		if !isCurrent[o.ID] {
			ops = append(ops, core.Op{Kind: kind, ID: o.ID, Delete: true, IfSeq: core.AnySeq})
		}
	}
	return ops, nil
}

// RecoverMembership returns the writes that make one node the only member, after the loss of most voters: all other
// members are removed, their certificates revoked, and their Node and Driver objects deleted. They belong into the
// record of the recovery.
func RecoverMembership(ctx context.Context, r lister, node string, now time.Time) ([]core.Op, error) {
	var ops []core.Op
	members, err := r.List(ctx, core.KindMember, "", 0)
	if err != nil {
		return nil, err
	}
	for _, o := range members {
		var m core.Member
		if err := json.Unmarshal(o.Value, &m); err != nil {
			return nil, core.Errorf(core.CodeCorrupt, "member %q cannot be decoded: %w", o.ID, err)
		}
		if m.State == core.MemberRemoved {
			continue
		}
		m.Certificates = slices.Clone(m.Certificates)
		m.Since, m.Drain = now.UTC(), nil
		if m.Name == node {
			m.Role, m.State, m.Reason = core.RoleVoter, core.MemberActive, "cluster recover"
		} else {
			m.State, m.Reason = core.MemberRemoved, "removed by cluster recover"
			for i := range m.Certificates {
				m.Certificates[i].Revoked = true
			}
		}
		value, err := json.Marshal(m)
		if err != nil {
			return nil, fmt.Errorf("member %q: %w", o.ID, err)
		}
		ops = append(ops, core.Op{Kind: core.KindMember, ID: o.ID, Value: value, IfSeq: o.Seq})
	}
	deletes, err := deleteOtherNodes(ctx, r, node)
	return append(ops, deletes...), err
}

// deleteOtherNodes returns deletes of the Node and Driver objects of all nodes but one.
func deleteOtherNodes(ctx context.Context, r lister, node string) ([]core.Op, error) {
	nodes, err := r.List(ctx, core.KindNode, "", 0)
	if err != nil {
		return nil, err
	}
	var ops []core.Op
	for _, o := range nodes {
		if o.ID == node {
			continue
		}
		ops = append(ops, core.Op{Kind: core.KindNode, ID: o.ID, Delete: true, IfSeq: o.Seq})
		drivers, err := r.List(ctx, core.KindDriver, o.ID+"/", 0)
		if err != nil {
			return nil, err
		}
		for _, d := range drivers {
			ops = append(ops, core.Op{Kind: core.KindDriver, ID: d.ID, Delete: true, IfSeq: d.Seq})
		}
	}
	return ops, nil
}

// NewMembership returns the writes that make a node the only member of a new cluster from a snapshot. What the snapshot
// says about a member with the same name does not apply to this node.
func NewMembership(ctx context.Context, snapshot lister, node, address string, now time.Time) ([]core.Op, error) {
	clusters, err := snapshot.List(ctx, core.KindCluster, "", 0)
	if err != nil || len(clusters) == 0 {
		return nil, err // the snapshot is from a standalone node
	}
	ops, err := RecoverMembership(ctx, snapshot, node, now)
	if err != nil {
		return nil, err
	}
	ops = slices.DeleteFunc(ops, func(op core.Op) bool { return op.Kind == core.KindMember && op.ID == node })
	value, err := json.Marshal(core.Member{
		Format: core.Format, Name: node, Role: core.RoleVoter, Address: address, State: core.MemberActive,
		Joined: now.UTC(), Since: now.UTC(), Reason: "restored",
	})
	if err != nil {
		return nil, fmt.Errorf("member %q: %w", node, err)
	}
	ops = append(ops, core.Op{Kind: core.KindMember, ID: node, Value: value, IfSeq: core.AnySeq})
	return appendDeletes(ctx, ops, core.KindNodeStatus, snapshot, nil)
}

// FinishRestore makes this node the only member of the cluster that it has restored from a snapshot, with a new CA and
// certificate. It does nothing in other phases.
func (c *Cluster) FinishRestore(ctx context.Context) error {
	if c.phase() != PhaseRecovered {
		return nil
	}
	const reason = "not part of the restored cluster"
	for name, m := range state.Members.All(c.cfg.State.View()) {
		if name != c.cfg.Node && m.State != core.MemberRemoved {
			if err := c.FinishRemoval(ctx, name, reason); err != nil {
				return err
			}
		}
	}
	if err := c.replaceRestoredCA(ctx); err != nil {
		return err
	}
	return c.updateRecord(func(r *Record) {
		r.Phase, r.Role, r.Peers = PhaseMember, core.RoleVoter, map[string]string{c.cfg.Node: c.cfg.Address}
	})
}

// replaceRestoredCA makes a new CA and a certificate for this node, because a snapshot has no keys.
func (c *Cluster) replaceRestoredCA(ctx context.Context) error {
	certificate, err := c.selfSign()
	if err != nil {
		return err
	}
	authority, err := c.signer()
	if err != nil {
		return err
	}
	_, err = c.update(ctx, core.VerbClusterRestored.By(controller, ""), func(tx *state.Tx) error {
		cluster, _ := clusterOf(tx)
		cluster.CA = []string{authority.PEM()}
		state.Clusters.Put(tx, core.ClusterObject, cluster)
		m, ok := state.Members.Get(tx, c.cfg.Node)
		if !ok {
			m = core.Member{Format: core.Format, Name: c.cfg.Node, Joined: c.now().UTC()}
		}
		m.Role, m.State, m.Address, m.Since, m.Reason = core.RoleVoter, core.MemberActive, c.cfg.Address, c.now().
			UTC(), "restored"
		m.Certificates = append(slices.Clone(m.Certificates), certificate)
		state.Members.Put(tx, c.cfg.Node, m)
		return nil
	})
	return err
}
