package cluster

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

type leaveRequest struct {
	Reason    string `json:"reason,omitempty"`
	Principal string `json:"principal,omitempty"`
}

// Leave makes this node leave the cluster permanently. If drain is set, its instances are replaced on other nodes
// first. Then it hands over leadership, is removed from Raft's configuration, and its certificates are revoked. When
// Leave succeeds, Left is closed and the daemon ends.
func (c *Cluster) Leave(ctx context.Context, meta core.Meta, drain bool) error {
	if _, ok := clusterOf(c.cfg.State.View()); !ok {
		return errStandalone()
	}
	if c.cfg.Raft.Leader() == "" {
		return c.ExplainNoLeader(ctx)
	}
	if err := c.checkRemovable(c.cfg.Node); err != nil {
		return err
	}
	request := leaveRequest{Reason: meta.Reason, Principal: meta.Principal}
	if request.Reason == "" {
		request.Reason = "left by order of " + meta.Principal
	}
	if drain {
		if err := c.callLeader(ctx, drainPath, request, nil); err != nil {
			return err
		}
		if err := c.awaitNoInstances(ctx); err != nil {
			return err
		}
	}
	if err := c.transferLeadership(ctx); err != nil {
		return err
	}
	reopen := func() {}
	if drain {
		reopen = c.cfg.CloseTraffic(ctx)
	}
	if err := c.callOtherLeader(ctx, leavePath, request, nil); err != nil {
		reopen()
		return err
	}
	if err := c.updateRecord(func(r *Record) { r.Phase = PhaseLeft }); err != nil {
		return err
	}
	c.log.Info("this node has left the cluster")
	c.leftOnce.Do(func() { close(c.left) })
	return nil
}

// drainPeer marks the member that sent the request as drained, on the leader.
func (c *Cluster) drainPeer(ctx context.Context, peer mesh.Peer, request leaveRequest) (struct{}, error) {
	return struct{}{}, c.updatePeer(ctx, peer, core.VerbNodeDrain, request.Reason,
		func(tx *state.Tx, m *core.Member) error {
			if m.Drain == nil {
				m.Drain = &core.Drain{
					Since: c.now().UTC(), By: request.Principal, Reason: request.Reason, Purpose: core.DrainForOperator,
				}
				state.Members.Put(tx, m.Name, *m)
			}
			return nil
		})
}

// awaitNoInstances waits until the store has no instance on this node, and its volumes have moved.
func (c *Cluster) awaitNoInstances(ctx context.Context) error {
	watch := c.cfg.State.Watch()
	defer watch.Stop()
	for {
		count := 0
		view := c.cfg.State.View()
		for range state.Instances.By(view, state.ByNode, c.cfg.Node) {
			count++
		}
		left := english.CountOf(count, "instance is", "instances are")
		if count == 0 {
			services := c.cfg.LeavingData(view, c.cfg.Node)
			if len(services) == 0 {
				return checkNoData(view, c.cfg.Node)
			}
			left = "the volumes of " + english.Some(services, 3) + " are"
		}
		select {
		case <-watch.Changed():
			watch.Take()
		case <-ctx.Done():
			return core.Errorf(core.CodeTimeout, "%s still on node %q: %w",
				left, c.cfg.Node, ctx.Err()).
				WithHint("it stays drained; repeat the command to go on, or: %s", core.Command("node drain", "-undo", c.cfg.Node))
		}
	}
}

// checkNoData returns an error if a drained node still has volumes.
func checkNoData(r state.Reader, node string) error {
	var ids []string
	for _, vol := range state.DataOn(r, node) {
		ids = append(ids, vol.ID())
	}
	if len(ids) == 0 {
		return nil
	}

	return core.Errorf(core.CodeConflict, "node %q still has the data of %s, which its drain does not move",
		node, english.Some(ids, 3)).WithObject(core.KindMember, node).
		WithHint("`%s` says why. To leave without that data: instar cluster leave", core.Command("node drain", node, "-wait"))
}

// transferTimeout is the timeout for another voter to become the leader.
const transferTimeout = 10 * time.Second

// transferLeadership makes another voter the leader, if this node is.
func (c *Cluster) transferLeadership(ctx context.Context) error {
	if !c.cfg.Raft.IsLeader() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	if err := c.cfg.Raft.TransferLeadership(ctx, ""); err != nil {
		return core.Errorf(core.CodeUnavailable, "node %q is the leader, and no other voter can take over: %w",
			c.cfg.Node, err).
			WithHint("see %s: another voter must be reachable and up to date", core.Command("cluster status"))
	}
	for c.cfg.Raft.Leader() == "" || c.cfg.Raft.Leader() == c.cfg.Node {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return core.Errorf(core.CodeUnavailable, "no voter has taken over from node %q yet: %w", c.cfg.Node, ctx.Err())
		}
	}
	return nil
}

// removePeer removes the member that sent the request, on the leader. It returns when the member is out of Raft's
// configuration. The certificates are revoked a second later, so that the member gets the answer.
func (c *Cluster) removePeer(ctx context.Context, peer mesh.Peer, request leaveRequest) (struct{}, error) {
	if err := c.checkRemovable(peer.Node); err != nil {
		return struct{}{}, err
	}
	err := c.StartRemoval(ctx, core.VerbClusterLeave.By("agent:"+peer.Node, request.Reason), peer.Node, request.Reason)
	if err != nil {
		return struct{}{}, err
	}
	for {
		servers, err := c.cfg.Raft.Servers()
		if err == nil && indexOf(servers, peer.Node) < 0 {
			return struct{}{}, nil
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return struct{}{}, core.Errorf(core.CodeTimeout, "node %q is not removed from Raft's configuration yet: %w",
				peer.Node, ctx.Err())
		}
	}
}
