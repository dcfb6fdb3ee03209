package deploy

import (
	"context"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// canaryCommands are the commands that decide how a rollout goes on.
func (u commands) canaryCommands() []*cli.Command {
	reason := ui.ReasonFlag()
	flags := func() []cli.Flag { return append(follow.WaitFlags("the rollout has ended"), reason) }
	return []*cli.Command{
		{
			Name: "pause", Usage: "keep a canary in its current step", ArgsUsage: "SERVICE[/NUMBER]",
			Flags:       []cli.Flag{reason},
			Description: "Until instar rollout resume, promote or abort.\n\nExample:\n  instar rollout pause shop",
			Action:      func(c *cli.Context) error { return u.changeCanary(c, "paused", (*client.Client).PauseRollout) },
		},
		{
			Name: "resume", Usage: "end the pause of a canary", ArgsUsage: "SERVICE[/NUMBER]", Flags: flags(),
			Description: "A step with pause = \"manual\" ends, too.\n\nExample:\n  instar rollout resume shop",
			Action:      func(c *cli.Context) error { return u.changeCanary(c, "resumed", (*client.Client).ResumeRollout) },
		},
		{
			Name: "promote", Usage: "end the current step of a canary now", ArgsUsage: "SERVICE[/NUMBER]",
			Flags: append(flags(),
				&cli.BoolFlag{Name: "full", Usage: "end all steps: the new revision gets every request"}),
			Description: "Examples:\n  instar rollout promote shop\n  instar rollout promote shop -full",
			Action: func(c *cli.Context) error {
				return u.changeCanary(c, "promoted",
					func(api *client.Client, ctx context.Context, w client.Write, id string) (core.Applied, error) {
						return api.PromoteRollout(ctx, w, id, c.Bool("full"))
					})
			},
		},
		{
			Name: "approve", Usage: "approve the new revision of a rollout that waits for it", ArgsUsage: "SERVICE[/NUMBER]",
			Flags:       flags(),
			Description: "Example:\n  instar rollout approve shop -reason 'tested with the sales team'",
			Action:      func(c *cli.Context) error { return u.changeCanary(c, "approved", (*client.Client).ApproveRollout) },
		},
		{
			Name: "reject", Usage: "reject the new revision of a rollout that waits for an approval",
			ArgsUsage: "SERVICE[/NUMBER]", Flags: flags(),
			Description: "The old revision keeps its requests, or gets them again.\n\nExample:\n" +
				"  instar rollout reject shop -reason 'the prices are wrong'",
			Action: func(c *cli.Context) error { return u.changeCanary(c, "rejected", (*client.Client).RejectRollout) },
		},
	}
}

// changeCanary changes the newest rollout of a service, or the one that is named as SERVICE/NUMBER.
func (u commands) changeCanary(
	c *cli.Context, outcome string,
	change func(*client.Client, context.Context, client.Write, string) (core.Applied, error),
) error {
	id, err := ui.OneArgument(c, "service")
	if err != nil {
		return err
	}
	api, err := connect.Client(c)
	if err != nil {
		return err
	}
	if !strings.Contains(id, "/") {
		service, err := api.Service(c.Context, id, 0)
		if err != nil {
			return err
		}
		id = core.RolloutID(id, service.Service.Rollouts)
	}
	a, err := change(api, c.Context, connect.Write(c), id)
	if err != nil {
		return err
	}
	err = u.Show(c, a, func() error {
		if a.Note != "" {
			u.Say("%s\n", a.Note)
			return nil
		}
		u.SayDone("rollout %s is %s (record %d); follow it with: instar rollout watch %s\n", id, outcome, a.Receipt.Seq, id)
		return nil
	})
	if err != nil || !c.Bool("wait") {
		return err
	}
	want := follow.ToSucceed
	if c.Command.Name == "reject" {
		want = func(r *core.Rollout) int { return r.From }
	}
	return follow.Rollouts(u.UI, c, api, []string{id}, want)
}
