package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// statusTimeout is how long Status waits for the answers of the members.
const statusTimeout = time.Second

// Status returns the state of all members, and asks each one for its Replica.
func (c *Cluster) Status(ctx context.Context) (core.ClusterStatus, error) {
	return c.status(ctx, true)
}

// Overview is Status, but does not wait for the members that the leader has found to be unreachable.
func (c *Cluster) Overview(ctx context.Context) (core.ClusterStatus, error) {
	return c.status(ctx, c.cfg.Raft.Leader() == "")
}

func (c *Cluster) status(ctx context.Context, asksAll bool) (core.ClusterStatus, error) {
	view := c.cfg.State.View()
	own := c.Replica()
	out := core.ClusterStatus{
		Node: c.cfg.Node, Origin: own.Origin, Leader: c.cfg.Raft.Leader(), Term: own.Term, Seq: own.Seq,
		Members: []core.MemberView{}, Risks: []core.Risk{},
	}
	servers, err := c.cfg.Raft.Servers()
	if err != nil {
		return out, err
	}
	if r, ok := state.Recoveries.Get(view, core.RecoveryObject); ok {
		out.Recovery = &r
	}
	cluster, ok := clusterOf(view)
	if !ok {
		return standaloneStatus(out, own, c.cfg.Address), nil
	}
	out.Level, out.ReplacingCA = cluster.Level, cluster.Rotation != nil
	for name, m := range state.Members.All(view) {
		if m.State != core.MemberRemoved {
			out.Members = append(out.Members, c.memberView(view, name, m, servers, out.Leader))
		}
	}
	seen := c.probe(ctx, out.Members, own, func(m *core.MemberView) bool {
		return asksAll || m.Member.Name == own.Node || m.Status == nil || m.Status.State == core.NodeReady
	})
	for _, m := range out.Members {
		if m.Replica != nil && m.Replica.Origin == out.Origin {
			out.Seq = max(out.Seq, m.Replica.Seq)
		}
	}
	for i := range out.Members {
		if r := out.Members[i].Replica; r != nil && r.Seq < out.Seq {
			out.Members[i].Lag = out.Seq - r.Seq
		}
	}
	countVoters(&out)
	out.Addresses = addressViews(view, out.Members)

	seen[c.cfg.Node] = c.cfg.Credentials.Leaf()
	correctExpiry(&out, seen)
	out.Risks = slices.Concat(certificateRisks(&out, seen, c.cfg.DataDir, c.now()), authorityRisks(&cluster, c.now()))
	out.Risks = append(risks(&out, out.Leader == "" && hasGuardedInstances(view)), rotationRisks(view, &out, c.now())...)
	return out, nil
}

func hasGuardedInstances(r state.Reader) bool {
	for _, status := range state.InstanceStatuses.All(r) {
		if status.Guarded && !status.Phase.Over() {
			return true
		}
	}
	return false
}

// standaloneStatus returns the status of a node that is not a member of a cluster.
func standaloneStatus(out core.ClusterStatus, own core.Replica, address string) core.ClusterStatus {
	m := core.Member{Name: own.Node, Role: core.RoleVoter, Address: address, State: core.MemberActive}
	out.Members = append(out.Members, core.MemberView{
		Member: m, Leader: out.Leader == own.Node, Voter: true, Reachable: true, Replica: &own,
	})
	countVoters(&out)
	out.Risks = []core.Risk{core.Risk{
		Code:     core.ProblemSingleVoter,
		Severity: core.SeverityNotice, Node: own.Node, Message: "this node is standalone: other machines cannot join it",
	}.WithHint("`%s` makes it a cluster; instard needs a cluster block in its configuration for that",
		core.Command("cluster init"))}
	return out
}

func (c *Cluster) memberView(
	r state.Reader, name string, m core.Member, servers []Server, leader string,
) core.MemberView {
	v := core.MemberView{Member: m, Leader: name == leader}
	if i := indexOf(servers, name); i >= 0 {
		v.Voter = servers[i].Voter
	}
	if status, ok := state.NodeStatuses.Get(r, name); ok {
		v.Status = &status
	}
	if node, ok := state.Nodes.Get(r, name); ok {
		v.API = node.API
	}
	for _, inst := range state.Instances.By(r, state.ByNode, name) {
		if inst.Run == "" {
			v.Instances++
		}
	}
	for _, certificate := range m.Certificates {
		if !certificate.Revoked && certificate.NotAfter.After(v.Expires) {
			v.Expires = certificate.NotAfter
		}
	}
	return v
}

// probeAll asks every member for its Replica, all at the same time. own is the Replica of this node.
func (c *Cluster) probeAll(ctx context.Context, members []core.MemberView, own core.Replica) {
	c.probe(ctx, members, own, func(*core.MemberView) bool { return true })
}

// probe is probeAll for some of the members. The others count as unreachable.
func (c *Cluster) probe(
	ctx context.Context, members []core.MemberView, own core.Replica, isAsked func(*core.MemberView) bool,
) seenCertificates {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	var group sync.WaitGroup
	failures := make([]error, len(members))
	for i := range members {
		m := &members[i]
		if !isAsked(m) {
			continue
		}
		group.Go(func() {
			r, err := own, error(nil)
			if m.Member.Name != c.cfg.Node {
				r, err = c.Probe(ctx, m.Member.Name)
			}
			if err != nil {
				m.Error, failures[i] = err.Error(), err
				return
			}
			m.Reachable, m.Replica = true, &r
			if !r.Expires.IsZero() {
				m.Expires = r.Expires
			}
		})
	}
	group.Wait()

	seen := seenCertificates{}
	for i, err := range failures {
		seen[members[i].Member.Name] = outOfDate(err)
	}
	return seen
}

// countVoters sets the number of voters, of the quorum, and of voters that may fail.
func countVoters(s *core.ClusterStatus) {
	reachable := 0
	for _, m := range s.Members {
		if m.Voter {
			s.Voters++
			if m.Reachable {
				reachable++
			}
		}
	}
	s.Quorum = s.Voters/2 + 1
	s.Tolerates = max(0, reachable-s.Quorum)
}
