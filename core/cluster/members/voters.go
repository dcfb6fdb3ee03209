package members

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// promote promotes one member with the role voter that has kept up for a while, after it has received the CA's key. It
// demotes voters with the role worker.
func (c *controller) promote(ctx context.Context, view *state.View, _ core.Cluster, servers []cluster.Server) error {
	var candidates []string
	for _, s := range servers {
		m, there := state.Members.Get(view, s.Node)
		switch {
		case !there || m.State != core.MemberActive:
		case s.Voter && m.Role == core.RoleWorker && s.Node != c.Node:
			if err := withLimit(ctx, s.Node, c.Raft.Demote); err != nil {
				return fmt.Errorf("%s: %w", s.Node, err)
			}
		case !s.Voter && m.Role == core.RoleVoter:
			candidates = append(candidates, s.Node)
		}
	}
	ready := c.findReady(ctx, candidates)
	if ready == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	if err := c.Cluster.PrepareVoter(ctx, ready); err != nil {
		return fmt.Errorf("%s: send the keys of a voter: %w", ready, err)
	}
	if err := c.Raft.AddVoter(ctx, ready); err != nil {
		return fmt.Errorf("%s: %w", ready, err)
	}
	c.log.Info("member promoted to voter", "node", ready)
	return nil
}

// findReady asks the candidates for their positions in the log, and returns one that has kept up for long enough; empty
// if there is none.
func (c *controller) findReady(ctx context.Context, candidates []string) string {
	for node := range c.steady {
		if !slices.Contains(candidates, node) {
			delete(c.steady, node)
		}
	}
	if len(candidates) == 0 {
		return ""
	}

	replicas := make([]core.Replica, len(candidates))
	errs := make([]error, len(candidates))
	var group sync.WaitGroup
	for i, node := range candidates {
		group.Go(func() { replicas[i], errs[i] = c.Cluster.Probe(ctx, node) })
	}
	own := c.Raft.Replica() // read before the answers arrive, so that newer records do not count
	group.Wait()
	ready := ""
	for i, node := range candidates {
		if errs[i] != nil || replicas[i].Origin != own.Origin || replicas[i].Seq+maxBehind < own.Seq {
			delete(c.steady, node)
			continue
		}
		since, known := c.steady[node]
		if !known {
			c.steady[node] = c.Now()
		} else if ready == "" && c.Now().Sub(since) >= c.Stable {
			ready = node
		}
	}
	return ready
}

// minVoters is how many voters must remain after the automatic removal of a dead one. With two left, both must agree,
// as two of three had to before. So the removal would win nothing, and the dead voter could not return.
const minVoters = 3

// removeDead removes a voter that has been down for longer than DeadAfter, if enough voters remain and most of them are
// alive.
func (c *controller) removeDead(
	ctx context.Context, view *state.View, now core.Cluster, servers []cluster.Server,
) error {
	if now.DeadAfter <= 0 {
		return nil
	}
	for _, s := range servers {
		status, away := state.NodeStatuses.Get(view, s.Node)
		m, there := state.Members.Get(view, s.Node)
		if !s.Voter || !there || m.State != core.MemberActive || !away || status.State != core.NodeDown || s.Node == c.Node {
			continue
		}
		gone := c.Steady().Sub(status.Since)
		if gone < now.DeadAfter.Std() {
			continue
		}
		if held := keepsSingle(view, s.Node); held != "" {
			c.log.Debug("a dead voter stays, because an instance that must run once may still run there",
				"node", s.Node, "instance", held)
			continue
		}
		voters, alive := c.Cluster.VotersWithout(view, servers, s.Node)
		if voters < minVoters || alive <= voters/2 {
			continue
		}
		reason := fmt.Sprintf("away since %s, for longer than %s",
			status.Since.Format("2006-01-02 15:04:05Z07:00"), now.DeadAfter)
		c.log.Warn("removing a dead voter", "node", s.Node, "reason", reason)
		return c.Cluster.StartRemoval(ctx, core.VerbClusterBury.By(loop.Principal, ""), s.Node, reason)
	}
	return nil
}

// keepsSingle names an instance beside which no other one must run, on a node that does not answer. Removing the node
// lets another one begin, and whether that is safe only an operator can know. Empty: there is none.
func keepsSingle(view state.Reader, node string) string {
	for id, inst := range state.Instances.By(view, state.ByNode, node) {
		if state.RunsAlone(view, &inst) {
			return id
		}
	}
	return ""
}
