package members

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/state"
)

// promote promotes one member with the role voter that has kept up for a while, after it has received the CA's key. It
// demotes voters with the role worker.
func (l *Loop) promote(ctx context.Context, view *state.View, _ core.Cluster, servers []cluster.Server) error {
	var candidates []string
	for _, s := range servers {
		m, there := state.Members.Get(view, s.Node)
		switch {
		case !there || m.State != core.MemberActive:
		case s.Voter && m.Role == core.RoleWorker && s.Node != l.Node:
			if err := withLimit(ctx, s.Node, l.Raft.Demote); err != nil {
				return fmt.Errorf("%s: %w", s.Node, err)
			}
		case !s.Voter && m.Role == core.RoleVoter:
			candidates = append(candidates, s.Node)
		}
	}
	ready := l.findReady(ctx, candidates)
	if ready == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	if err := l.Cluster.PrepareVoter(ctx, ready); err != nil {
		return fmt.Errorf("%s: send the keys of a voter: %w", ready, err)
	}
	if err := l.Raft.AddVoter(ctx, ready); err != nil {
		return fmt.Errorf("%s: %w", ready, err)
	}
	l.log.Info("member promoted to voter", "node", ready)
	return nil
}

// findReady asks the candidates for their positions in the log, and returns one that has kept up for long enough; empty
// if there is none.
func (l *Loop) findReady(ctx context.Context, candidates []string) string {
	for node := range l.steady {
		if !slices.Contains(candidates, node) {
			delete(l.steady, node)
		}
	}
	replicas := make([]core.Replica, len(candidates))
	errs := make([]error, len(candidates))
	var group sync.WaitGroup
	for i, node := range candidates {
		group.Go(func() { replicas[i], errs[i] = l.Cluster.Probe(ctx, node) })
	}
	own := l.Raft.Replica() // read before the answers arrive, so that newer records do not count
	group.Wait()
	ready := ""
	for i, node := range candidates {
		if errs[i] != nil || replicas[i].Origin != own.Origin || replicas[i].Seq+maxBehind < own.Seq {
			delete(l.steady, node)
			continue
		}
		since, known := l.steady[node]
		if !known {
			l.steady[node] = l.Now()
		} else if ready == "" && l.Now().Sub(since) >= l.Stable {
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
func (l *Loop) removeDead(ctx context.Context, view *state.View, now core.Cluster, servers []cluster.Server) error {
	if now.DeadAfter <= 0 {
		return nil
	}
	for _, s := range servers {
		status, away := state.NodeStatuses.Get(view, s.Node)
		m, there := state.Members.Get(view, s.Node)
		if !s.Voter || !there || m.State != core.MemberActive || !away || status.State != core.NodeDown || s.Node == l.Node {
			continue
		}
		gone := l.Steady().Sub(status.Since)
		if gone < now.DeadAfter.Std() {
			continue
		}
		if held := keepsSingle(view, s.Node); held != "" {
			l.log.Debug("a dead voter stays, because an instance that must run once may still run there", "node", s.Node, "instance", held)
			continue
		}
		voters, alive := l.Cluster.VotersWithout(view, servers, s.Node)
		if voters < minVoters || alive <= voters/2 {
			continue
		}
		reason := fmt.Sprintf("away since %s, for longer than %s", status.Since.Format("2006-01-02 15:04:05Z07:00"), now.DeadAfter)
		l.log.Warn("removing a dead voter", "node", s.Node, "reason", reason)
		return l.Cluster.StartRemoval(ctx, core.Meta{Principal: principal, Verb: "cluster.bury"}, s.Node, reason)
	}
	return nil
}

// keepsSingle names an instance beside which no other one must run, on a node that does not answer. Removing the node lets
// another one begin, and whether that is safe only an operator can know. Empty: there is none.
func keepsSingle(view *state.View, node string) string {
	for id, inst := range state.Instances.By(view, state.ByNode, node) {
		if state.RunsAlone(view, &inst) {
			return id
		}
	}
	return ""
}
