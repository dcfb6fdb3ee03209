package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/cluster/setup"
	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) clusterCommand() *cli.Command {
	reason := ui.ReasonFlag()
	return &cli.Command{
		Name: "cluster", Usage: "the members: up, upgrade, init, join, token, certificate, status, check, leave, remove",
		Subcommands: slices.Concat(setup.Commands(u.UI), []*cli.Command{
			{
				Name: "init", Usage: "create a cluster with this node as its first voter",
				Description: "Example:\n  instar cluster init -name main\n\n" +
					"On a node that already runs alone, it only enables other nodes to join.",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "name", Usage: "the `NAME` of the cluster (default: the configured one, or main)"},
				}, Action: connect.NoArgument(u.clusterInit),
			},
			{
				Name: "join", Usage: "add this node to a cluster", ArgsUsage: "TOKEN",
				Description: "Example:\n  instar cluster join instarjoin_aeaq…\n\n" +
					"The token comes from instar cluster token create on a member. With - it is read from standard input.",
				Flags: []cli.Flag{
					&cli.DurationFlag{Name: "timeout", Value: 2 * time.Minute, Usage: "how long to wait until the node has caught up"},
				}, Action: connect.OneArgument("token", u.clusterJoin),
			},
			u.clusterTokenCommand(), u.clusterCertificateCommand(),
			{
				Name: "status", Usage: "show the leader, the members with their lag, and risks",
				Description: "Example:\n  instar cluster status", Action: connect.NoArgument(u.clusterStatus),
			},
			u.clusterCheckCommand(),
			{
				Name: "leave", Usage: "remove this node from its cluster",
				Description: "Example:\n  instar cluster leave -drain\n\n" +
					"Hands over leadership, revokes the node's certificate and stops instard. Without -drain, the " +
					"instances on the node keep\n" +
					"running; instard teardown ends them.",
				Flags:  []cli.Flag{&cli.BoolFlag{Name: "drain", Usage: "move the node's instances to other nodes first"}, reason},
				Action: connect.NoArgument(u.clusterLeave),
			},
			{
				Name: "remove", Usage: "remove a lost node from the cluster", ArgsUsage: "NODE",
				Description: "Example:\n  instar cluster remove n3\n\nRevokes its certificate and replaces its instances " +
					"on other nodes. The node can join again with a new data\n" +
					"directory. If most voters are lost, use instard cluster recover instead.",
				Flags: append(follow.WaitFlags("it is not a member any more, and has no instances"),
					&cli.BoolFlag{Name: "force", Usage: "also remove a node that is reachable"}, reason),
				Action: connect.OneArgument("node", u.clusterRemove),
			},
		}),
	}
}

func (u commands) clusterInit(c *cli.Context, api *client.Client) error {
	joined, err := api.ClusterInit(c.Context, client.Write{}, c.String("name"))
	if err != nil {
		return err
	}
	if _, err := follow.UntilReady(u.UI, c, api, follow.InitTimeout); err != nil {
		// the next command needs the API, which starts last
		return err
	}
	return u.Show(c, joined, func() error {
		u.SayDone("cluster %q is created; its first voter is %s at %s\n", joined.Cluster, joined.Node, joined.Address)
		u.Say("  next: instar cluster token create, then on the other machines: instar cluster join TOKEN\n")
		if joined.CA != "" {
			u.Say("  people log in with: instar login ADDRESS -ca-digest %s\n", joined.CA)
		}
		return nil
	})
}

func (u commands) clusterJoin(c *cli.Context, api *client.Client, text string) error {
	if text == "-" {
		var err error
		text, err = u.readJoinToken()
		if err != nil {
			return err
		}
	}
	joined, err := api.ClusterJoin(c.Context, client.Write{}, text)
	if err != nil {
		return err
	}
	seq, err := follow.UntilReady(u.UI, c, api, c.Duration("timeout"))
	if err != nil {
		return err
	}
	return u.Show(c, joined, func() error {
		u.SayDone("%s has joined cluster %q as a %s, at %s, with all %d records\n",
			joined.Node, joined.Cluster, joined.Role, joined.Address, seq)
		if joined.Role == core.RoleVoter {
			u.Say("  it becomes a voter when it has kept up for a few seconds: instar cluster status\n")
		}
		return nil
	})
}

func (u commands) readJoinToken() (string, error) {
	var text string
	if _, err := fmt.Fscan(u.In, &text); err != nil {
		return "", ui.Usage("no token on standard input: %v", err)
	}
	return text, nil
}

func (u commands) clusterLeave(c *cli.Context, api *client.Client) error {
	after := afterLeaving(c.Context, api, c.Bool("drain"))
	a, err := api.ClusterLeave(c.Context, connect.Write(c), c.Bool("drain"))
	if err != nil {
		return err
	}
	return u.Show(c, a, func() error {
		u.SayWarnings(a.Warnings)
		u.SayDone("the node has left its cluster; instard stops\n%s", after)
		return nil
	})
}

func (u commands) clusterRemove(c *cli.Context, api *client.Client, node string) error {
	a, err := api.RemoveMember(c.Context, connect.Write(c), node, c.Bool("force"))
	if err != nil {
		return err
	}
	u.SayWarnings(a.Warnings)
	return follow.Work{
		Begun: node + " is being removed; its certificate is revoked\n  if the machine still runs, its proxies keep " +
			"their last routes: remove it from load balancers, then run instard teardown there",
		Shows: "instar cluster status", Done: node + " is removed",
		Left: func(ctx context.Context) (string, error) {
			v, err := api.NodeView(ctx, node)
			if err != nil && !core.IsNotFound(err) || v.Member != nil && v.Member.State != core.MemberRemoved {
				return node + " is still a member", err
			}
			left, err := api.Instances(ctx, client.List{Node: node, Limit: 1})
			if err != nil || len(left.Items) == 0 {
				return "", err
			}
			return "the instances of " + node + " are being replaced", nil
		},
	}.Follow(u.UI, c, a)
}

func (u commands) clusterStatus(c *cli.Context, api *client.Client) error {
	s, err := api.ClusterStatus(c.Context)
	if err != nil {
		return err
	}
	return u.Show(c, s, func() error { return u.printCluster(&s) })
}

func (u commands) printCluster(s *core.ClusterStatus) error {
	leader := s.Leader
	if leader == "" {
		leader = u.Style.Bad("none (writes wait for one)")
	}
	u.Say("%s %s   leader %s   term %d   record %d   level %d\n",
		u.Style.Bold("cluster"), s.Origin, leader, s.Term, s.Seq, s.Level)
	u.Say("%s, quorum %d, %s\n\n", english.Count(s.Voters, "voter"), s.Quorum, u.tolerates(s))
	t := table.New("NODE", "ROLE", "STATE", "LAG", "INSTANCES", "VERSION", "ADDRESS", "CERTIFICATE")
	for i := range s.Members {
		m := &s.Members[i]
		version := "–"
		if m.Replica != nil {
			version = m.Replica.Version
		}
		expires := "–"
		if !m.Expires.IsZero() {
			expires = table.Span(time.Until(m.Expires))
		}
		t.Row(m.Member.Name, u.role(m), u.memberState(m), u.lag(m), fmt.Sprint(m.Instances), version,
			m.Member.Address, expires)
	}
	if err := t.Write(u.Out, u.Style); err != nil {
		return err
	}
	if len(s.Risks) > 0 {
		u.Say("\n")
	}
	u.PrintRisks(s.Risks)
	return nil
}

func (u commands) tolerates(s *core.ClusterStatus) string {
	switch {
	case s.Leader == "":
		return u.Style.Bad("no quorum")
	case s.Tolerates == 0:
		return u.Style.Warn("no voter may fail")
	}
	return u.Style.Good(fmt.Sprintf("%d may fail", s.Tolerates))
}

// role is the role of a member. A member that will be a voter is a "future voter".
func (u commands) role(m *core.MemberView) string {
	role := string(m.Member.Role)
	switch {
	case m.Leader:
		return u.Style.Good("leader")
	case m.Member.Role == core.RoleVoter && !m.Voter:
		return u.Style.Warn("future " + role)
	}
	return role
}

func (u commands) memberState(m *core.MemberView) string {
	state := string(core.NodeReady)
	if m.Status != nil {
		state = string(m.Status.State)
	}
	switch {
	case m.Member.State == core.MemberLeaving:
		return u.Style.Warn("leaving")
	case m.Status != nil && m.Status.Planned:
		return u.Style.Warn("shut down")
	case !m.Reachable && state == string(core.NodeReady):
		return u.Style.Bad("unreachable")
	case state != string(core.NodeReady):
		return u.Style.Bad(state)
	case m.Member.Drain != nil:
		return u.Style.Warn("drained")
	}
	return u.Style.Good(state)
}

func (u commands) lag(m *core.MemberView) string {
	switch {
	case m.Replica == nil:
		return "?"
	case m.Lag == 0:
		return "–"
	}
	return u.Style.Warn(fmt.Sprint(m.Lag))
}

// afterLeaving says what happens to the instances and routes of the connected node when it has left its cluster. The
// caller must ask before the node leaves, because instard stops then.
func afterLeaving(ctx context.Context, api *client.Client, drained bool) string {
	const end = "instard teardown on that machine ends"
	health, err := api.Health(ctx)
	if err != nil {
		return "  what still runs there keeps running; " + end + " it\n"
	}
	node, err := api.NodeView(ctx, health.Node)
	if err != nil || node.Node == nil {
		return "  what still runs there keeps running; " + end + " it\n"
	}
	proxies := 0
	for i := range node.Node.Targets {
		if t := &node.Node.Targets[i]; t.Kind == core.DriverTraffic && t.Scope != core.ScopeCluster {
			proxies++
		}
	}
	drained = drained || node.Member != nil && node.Member.Drain != nil
	switch {
	case drained && proxies > 0:
		return "  its instances serve on other nodes, and its routes end with instard: load balancers see their ports close\n"
	case drained:
		return "  its instances serve on other nodes\n"
	}
	return fmt.Sprintf("  %s and %s keep running there without further changes; %s them\n",
		english.Count(node.Instances, "instance"), english.Count(proxies, "traffic target"), end)
}

func (u commands) clusterCertificateCommand() *cli.Command {
	return &cli.Command{Name: "certificate", Usage: "certificates of members: renew", Subcommands: []*cli.Command{{
		Name: "renew", Usage: "renew the certificate of a node, or replace the CA of the cluster", ArgsUsage: "[NODE]",
		Description: "Example:\n  instar cluster certificate renew n2\n" +
			"  instar cluster certificate renew -ca -reason \"a backup was lost\"\n\n" +
			"Certificates are also renewed automatically: before they expire, and when the address of a node " +
			"changes. Without NODE,\n" +
			"the command renews that of the connected node. With -ca, the cluster gets a new CA and then new " +
			"certificates. The old CA\n" +
			"is trusted until its last certificate is replaced; `instar cluster status` shows the progress. Users must " +
			"log in again.",
		Flags: append(follow.WaitFlags("it is issued; with -ca, on a node: until the old CA is not trusted any more"),
			&cli.BoolFlag{Name: "ca", Usage: "replace the CA and all certificates"}, ui.ReasonFlag()),
		Action: connect.Action(u.certificateRenew),
	}}}
}

func (u commands) certificateRenew(c *cli.Context, api *client.Client) error {
	if c.NArg() > 1 || (c.Bool("ca") && c.NArg() > 0) {
		return ui.Usage("expected one node, or -ca without a node")
	}
	write := connect.Write(c)
	if c.Bool("ca") {
		a, err := api.RotateAuthority(c.Context, write)
		if err != nil {
			return err
		}
		return follow.Work{
			Begun: "replacing the CA", Shows: "instar cluster status", Done: "the CA is replaced",
			Left: func(ctx context.Context) (string, error) {
				status, err := api.ClusterStatus(ctx)
				if err != nil || !status.ReplacingCA {
					return "", err
				}
				return "the old CA is still trusted; `instar cluster status` says why", nil
			},
		}.Follow(u.UI, c, a)
	}
	node := c.Args().First()
	if node == "" {
		status, err := api.ClusterStatus(c.Context)
		if err != nil {
			return err
		}
		node = status.Node
	}
	a, err := api.RenewCertificate(c.Context, write, node)
	if err != nil {
		return err
	}
	return follow.Work{
		Begun: node + " renews its certificate now, or when it is reachable again", Shows: "instar cluster status",
		Done: node + " has a new certificate",
		Left: func(ctx context.Context) (string, error) {
			v, err := api.NodeView(ctx, node)
			if err != nil {
				return "", err
			}
			if v.Member == nil || v.Member.State == core.MemberRemoved {
				return "", ui.Failed("node %s is not a member any more", node)
			}
			if slices.ContainsFunc(v.Member.Certificates, func(c core.Certificate) bool { return !c.Replace }) {
				return "", nil
			}
			return node + " has not requested a new certificate yet", nil
		},
	}.Follow(u.UI, c, a)
}
