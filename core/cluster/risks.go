package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/aside"
	"github.com/instarhq/instar/core/platform/clock"
	"github.com/instarhq/instar/sdk/kit/english"
)

const (
	riskyLag    = 1000        // records that a member is behind
	riskyOffset = time.Minute // between clocks; members answer within statusTimeout
)

// risks returns what an operator should know about the cluster, worst first. s.Risks has those of certificateRisks.
// hasGuards says whether instances run that their guards kill without a leader.
func risks(s *core.ClusterStatus, hasGuards bool) []core.Risk {
	out := []core.Risk{}
	add := func(code core.ProblemCode, severity core.Severity, node string, hint core.Hint, format string, args ...any) {
		out = append(out, core.Risk{
			Code: code, Severity: severity, Node: node, Message: fmt.Sprintf(format, args...),
		}.WithHint("%s", hint))
	}
	if s.Leader == "" {
		message, hint := explainNoLeader(s)
		if _, removed := removalReason(s); removed {
			add(core.ProblemMember, core.SeverityCritical, s.Node, hint, "%s", message)
			return out
		}
		effect := "running instances keep running"
		if hasGuards {
			effect = `services with failover = "auto" stop, and other instances keep running`
		}
		add(core.ProblemNoLeader, core.SeverityCritical, "", hint,
			"%s: no changes and no replacements until there is one; %s", message, effect)

		// All members refuse this node, so it knows nothing about them.
		if own := invalidCertificate(s, s.Node); own != nil {
			return append(out, *own)
		}
	}
	out = append(out, s.Risks...)
	dnsRisks(s, add)
	for i := range s.Members {
		memberRisks(&s.Members[i], s.Leader != "", add)
	}
	quorumRisks(s, add)
	versionRisks(s, add)
	clockRisks(s, add)
	if s.Recovery != nil && s.Recovery.Approved.IsZero() {
		add(core.ProblemRecovery, core.SeverityWarning, "",
			core.Hintf("`%s` lists what was found", core.Command("recovery show")),
			"the cluster was restored and changes nothing until the recovery is approved")
	}
	core.SortRisks(out)
	return out
}

type addRisk func(
	code core.ProblemCode, severity core.Severity, node string, hint core.Hint, format string, args ...any,
)

func memberRisks(m *core.MemberView, hasLeader bool, add addRisk) {
	name := m.Member.Name
	remedy := core.Hintf("start instard there again") // without a leader no member can be removed
	if hasLeader {
		remedy = core.Hintf("start it again; if it is lost: %s", core.Command("cluster remove", name))
	}
	if hasWorked := m.Voter || m.API != "" || m.Instances > 0; hasWorked {
		remedy = core.Hintf("%s; if it runs, check its network", remedy)
	} else {
		remedy = core.Hintf("%s; if it runs, instard check there prints the rule that its firewall lacks", remedy)
	}
	if m.Member.Pool != "" && hasLeader {
		remedy = core.Hintf("its pool replaces it, and removes it when its host reports it gone; if you have made "+
			"sure that the machine itself is off: %s", core.Command("cluster remove", name))
	}
	switch {
	case m.Member.State == core.MemberLeaving:
		add(core.ProblemMember, core.SeverityNotice, name, core.Hint{}, "%s is leaving: %s", name, m.Member.Reason)
	case m.Member.Fork != nil:
		add(core.ProblemLogForked, core.SeverityCritical, name, adviseOnFork(name, m.Member.Fork), "%s",
			describeFork(name, m.Member.Fork))
	case !m.Reachable && m.Status != nil && m.Status.Planned:
		add(core.ProblemNodeDown, core.SeverityNotice, name, remedy, "%s is %s", name, m.Status.Text())
	case m.Status != nil && m.Status.Flapping:
		add(core.ProblemNodeDown, core.SeverityWarning, name,
			core.Hintf("check its network and its load; it is used again when its heartbeats have been steady for a minute"),
			"node %s loses its connection again and again", name)
	case !m.Reachable && m.Status != nil && m.Status.State == core.NodeDown:
		add(core.ProblemNodeDown, core.SeverityWarning, name, remedy, "node %s is down", name)
	case !m.Reachable:
		add(core.ProblemNodeDown, core.SeverityWarning, name, remedy, "node %s cannot be reached", name)
	case m.Lag > riskyLag:
		add(core.ProblemMember, core.SeverityWarning, name, core.Hint{}, "%s is %d records behind", name, m.Lag)
	}
	if m.Reachable && !m.Voter && m.Member.Role == core.RoleVoter && m.Member.State == core.MemberActive {
		add(core.ProblemMember, core.SeverityNotice, name, core.Hint{},
			"%s is not a voter yet: it becomes one when it has kept up with the leader for a while", name)
	}
	if m.Reachable && m.Voter && m.Replica != nil && !m.Replica.CA {
		add(core.ProblemMember, core.SeverityWarning, name,
			core.Hintf("it gets the key from another voter when it becomes the leader; if none has it, no machine can join"),
			"voter %s does not have the CA's key", name)
	}
	if m.Member.Drain != nil && m.Member.Drain.Purpose != core.DrainForPool {
		add(core.ProblemNodeDrained, core.SeverityNotice, name, core.Command("node drain", "-undo", name).Hint(),
			"%s is drained since %s",
			name, m.Member.Drain.Since.Format("2006-01-02 15:04"))
	}
}

func quorumRisks(s *core.ClusterStatus, add addRisk) {
	switch {
	case s.Voters == 1:
		add(core.ProblemSingleVoter, core.SeverityWarning, "",
			core.Hintf("let two more voters join: %s", core.Command("cluster token create")),
			"there is only one voter: if it is lost, the changes since the last snapshot are lost, too")
	case s.Leader != "" && s.Tolerates == 0:
		add(core.ProblemQuorum, core.SeverityCritical, "", core.Hintf("start the missing voters again, or let new ones join"),
			"no further voter may fail: %d of %d must agree", s.Quorum, s.Voters)
	}
	if s.Voters > 1 && s.Voters%2 == 0 {
		add(core.ProblemQuorum, core.SeverityNotice,
			"", core.Hintf("add or remove one"), "%d voters tolerate no more failures than %d", s.Voters, s.Voters-1)
	}
}

func versionRisks(s *core.ClusterStatus, add addRisk) {
	var versions, old []string
	newest := s.Level
	for _, m := range s.Members {
		if m.Replica == nil {
			continue
		}
		if !slices.Contains(versions, m.Replica.Version) {
			versions = append(versions, m.Replica.Version)
		}
		newest = max(newest, m.Replica.Level)
	}
	if len(versions) > 1 {
		slices.Sort(versions)
		remedy := core.Hintf("finish the upgrade")
		if slices.ContainsFunc(s.Members, func(m core.MemberView) bool { return m.Member.Pool != "" }) {
			remedy = core.Hintf("%s; the machines of a pool need a release with the new package", remedy)
		}
		add(core.ProblemVersions, core.SeverityNotice, "", remedy, "several versions of instard are running: %s",
			strings.Join(versions, ", "))
	}
	for _, m := range s.Members {
		if m.Replica != nil && m.Replica.Level < newest {
			old = append(old, m.Member.Name)
		}
	}
	if len(old) > 0 {
		add(core.ProblemVersions, core.SeverityNotice, "", core.Hint{},
			"stored formats stay at level %d until %s can read newer ones",
			s.Level, strings.Join(old, ", "))
	}
}

// clockRisks names the members whose clock differs from the median of all clocks.
func clockRisks(s *core.ClusterStatus, add addRisk) {
	var replicas []*core.Replica
	for i := range s.Members {
		if r := s.Members[i].Replica; r != nil && !r.Clock.IsZero() {
			replicas = append(replicas, r)
		}
	}
	slices.SortFunc(replicas, func(a, b *core.Replica) int { return a.Clock.Compare(b.Clock) })
	for _, r := range replicas {
		median := replicas[(len(replicas)-1)/2]
		if offset := r.Clock.Sub(median.Clock); offset.Abs() > riskyOffset {
			add(core.ProblemClock, core.SeverityWarning,
				r.Node, core.Hintf("synchronize the clocks, for example with systemd-timesyncd or chrony"),
				"the clock of %s is %s that of %s", r.Node, clock.DescribeOffset(offset), median.Node)
		}
	}
}

// ExplainNoLeader returns an error that says why there is no leader, and what to do about it. It asks every member.
func (c *Cluster) ExplainNoLeader(ctx context.Context) error {
	s, err := c.Status(ctx)
	if err != nil {
		return core.Errorf(core.CodeNotLeader, "node %q knows no leader: %w", c.cfg.Node, err)
	}
	message, hint := explainNoLeader(&s)
	return core.Errorf(core.CodeNotLeader, "%s; nothing was changed", message).WithHint("%s", hint)
}

// explainNoLeader says why there is no leader, with a hint that works without one.
func explainNoLeader(s *core.ClusterStatus) (message string, hint core.Hint) {
	if reason, removed := removalReason(s); removed {
		return fmt.Sprintf("node %s was removed from the cluster (%s)", s.Node, reason),
			core.Hintf("its instances and proxies keep running: instard teardown ends them; to use the machine again, "+
				"join with %s", aside.NewDataDir)
	}
	if own := invalidCertificate(s, s.Node); own != nil {
		return fmt.Sprintf("%s cannot reach a leader, because %s", s.Node, own.Message), own.Advice()
	}

	// A voter that has shown an invalid certificate runs, so it is not lost.
	missing := unreachableVoters(s)
	for _, name := range missing {
		if other := invalidCertificate(s, name); other != nil && s.Voters-len(missing) < s.Quorum {
			return fmt.Sprintf("no leader: %d of %d voters must agree, and %s", s.Quorum, s.Voters, other.Message),
				other.Advice()
		}
	}

	if other := memberWithLeader(s); other != nil {
		return fmt.Sprintf("no leader reaches %s, but %s reports the leader %s", s.Node, other.Node, other.Leader),
			core.Hintf("repeat it in a moment; if it stays so, run `%s` on %s. If that does not list %s, "+
				"it was removed and must join again; otherwise `instard check` finds missing firewall rules",
				core.Command("cluster status"), other.Node, s.Node)
	}
	if len(missing) == 0 || s.Voters-len(missing) >= s.Quorum {
		return "no leader: the voters are electing one, or do not reach each other",
			core.Hintf("repeat it in a moment; if it stays so, check the network between the voters: each must reach the " +
				"others at their cluster addresses (instard check finds missing firewall rules)")
	}
	names, do := english.And(missing), english.Plural(len(missing), "does", "do")
	message = fmt.Sprintf("no leader: %d of %d voters must agree, and %s %s not answer", s.Quorum, s.Voters, names, do)
	hint = core.Hintf("start instard on %s again, or repair the network; only if they are lost for good: instard "+
		`cluster recover on a remaining node (docs/operation/cluster.md, "When most voters are gone")`, names)

	// The name of a lost machine may have gone with it, so the other advice stays.
	if _, hosts := unresolvedIn(s); len(hosts) > 0 {
		message += "; DNS does not resolve " + english.And(hosts)
		hint = core.Hintf("%s. If that does not help, %s", dnsHint, hint)
	}
	return message, hint
}

// memberWithLeader returns the report of another member that has a leader, unless this node has found that leader to
// be unreachable: a member names a dead leader until its next election.
func memberWithLeader(s *core.ClusterStatus) *core.Replica {
	missing := unreachableVoters(s)
	for _, m := range s.Members {
		if m.Replica == nil || m.Member.Name == s.Node {
			continue
		}
		if leader := m.Replica.Leader; leader != "" && leader != s.Node && !slices.Contains(missing, leader) {
			return m.Replica
		}
	}
	return nil
}

// removalReason reports whether the node that makes the status was removed, and why. The last state that a removed node
// sees of itself is "leaving".
func removalReason(s *core.ClusterStatus) (reason string, removed bool) {
	for i := range s.Members {
		if m := &s.Members[i].Member; m.Name == s.Node && m.State == core.MemberLeaving {
			return m.Reason, true
		}
	}
	return "", false
}

func unreachableVoters(s *core.ClusterStatus) []string {
	var out []string
	for i := range s.Members {
		if m := &s.Members[i]; m.Voter && !m.Reachable {
			out = append(out, m.Member.Name)
		}
	}
	return out
}
