package cluster

import (
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) clusterTokenCommand() *cli.Command {
	return &cli.Command{Name: "token", Usage: "join tokens: create, list, revoke", Subcommands: []*cli.Command{
		{
			Name: "create", Usage: "create a token with which machines join",
			Description: "Example:\n  instar cluster token create -role worker -uses 20 -expires 24h",
			Flags: []cli.Flag{
				&cli.StringFlag{
					Name: "role", Value: string(core.RoleVoter), Usage: "voter, or worker (a replica that does not vote)",
				},
				&cli.DurationFlag{Name: "expires", Usage: "how long the token is valid (default: 1h)"},
				&cli.IntFlag{Name: "uses", Usage: "how many machines may join with the token (default: 10)"},
				&cli.StringFlag{Name: "node", Usage: "only the node `NAME` may join with the token, once"},
				&cli.BoolFlag{Name: "q", Usage: "print only the token"},
			},
			Action: connect.NoArgument(u.tokenCreate),
		},
		{
			Name: "list", Aliases: []string{"ls"}, Usage: "list valid join tokens",
			Description: "Example:\n  instar cluster token list", Action: connect.NoArgument(u.tokenList),
		},
		{
			Name: "revoke", Usage: "revoke a join token", ArgsUsage: "ID",
			Description: "Example:\n  instar cluster token revoke 5f0c1a2b3c4d5e6f",
			Action:      connect.OneArgument("token, by its id", u.tokenRevoke),
		},
	}}
}

func (u commands) tokenCreate(c *cli.Context, api *client.Client) error {
	made, err := api.CreateJoinToken(c.Context, client.Write{}, core.JoinTokenRequest{
		Role: core.Role(c.String("role")), Expires: core.Duration(c.Duration("expires")), Uses: c.Int("uses"),
		Node: c.String("node"),
	})
	if err != nil {
		return err
	}
	return u.Show(c, made, func() error {
		if c.Bool("q") || !u.IsTerminal {
			u.Say("%s\n", made.Text)
			return nil
		}
		t := &made.Token
		u.SayErr("This token lets %s join%s until %s. It is not shown again.\n",
			roles(t.Role, t.Uses), underName(t.Node), t.Expires.Local().Format("15:04 on 2 January"))
		u.Say("%s\n", made.Text)
		u.SayErr("On each machine: instar cluster join TOKEN\n")
		return nil
	})
}

func roles(role core.Role, uses int) string {
	if uses == 1 {
		return "one " + string(role)
	}
	return fmt.Sprintf("%d %ss", uses, role)
}

func underName(node string) string {
	if node == "" {
		return ""
	}
	return " with the name " + node
}

func (u commands) tokenList(c *cli.Context, api *client.Client) error {
	tokens, err := api.JoinTokens(c.Context)
	if err != nil {
		return err
	}
	return u.Show(c, tokens, func() error {
		if len(tokens) == 0 {
			u.Say("no join tokens\n")
			return nil
		}
		t := table.New("ID", "ROLE", "NODE", "USES LEFT", "EXPIRES IN", "MADE BY", "JOINED")
		for _, v := range tokens {
			t.Row(v.ID, string(v.Role), v.Node, fmt.Sprint(v.Uses), table.Span(time.Until(v.Expires)), v.CreatedBy,
				strings.Join(v.Joined, " "))
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) tokenRevoke(c *cli.Context, api *client.Client, id string) error {
	a, err := api.RevokeJoinToken(c.Context, client.Write{}, id)
	if err != nil {
		return err
	}
	return u.Show(c, a, func() error { u.Say("revoked\n"); return nil })
}
