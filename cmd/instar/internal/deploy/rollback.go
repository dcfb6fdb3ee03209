package deploy

import (
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) rollbackCommand() *cli.Command {
	return &cli.Command{
		Name: "rollback", Usage: "undo the latest deploy of a service, or roll it back to a given revision",
		ArgsUsage: "SERVICE",
		Description: "Without -to, the revision that the latest apply replaced serves again. If that apply has " +
			"failed or was already rolled back,\n" +
			"nothing changes and the exit code is 0, so the command is safe to repeat, also after a failed apply.\n" +
			"If the replaced revision has never proved good and is known to fail, the last good one serves instead.\n" +
			"For an older revision, use -to; instar service history lists the numbers.\n" +
			"A rollback takes less than a second while the instances of the previous revision still run.\n\n" +
			"Examples:\n  instar rollback shop\n  instar apply shop.hcl -yes || instar rollback shop\n" +
			"  instar rollback shop -to 3\n  instar rollback redis -restore-data\n  instar rollback -environment shop",
		Flags: append(follow.RolloutFlags(),
			&cli.IntFlag{Name: "to", Usage: "the `REVISION` to serve (default: the one that the latest apply replaced)"},
			&cli.BoolFlag{
				Name:  "restore-data",
				Usage: "also restore the volumes as that revision has left them; the current data is saved first",
			},
			&cli.StringFlag{
				Name: "environment", Usage: "undo the latest deploy of all services of the `ENVIRONMENT`, at the same moment",
			},
			ui.ReasonFlag()),
		Action: func(c *cli.Context) error {
			if c.IsSet("environment") {
				return connect.NoArgument(u.rollbackEnvironment)(c)
			}
			return connect.OneArgument("service", u.rollback)(c)
		},
	}
}

func (u commands) rollback(c *cli.Context, api *client.Client, name string) error {
	if to := c.Int("to"); to < 0 || to == 0 && c.IsSet("to") {
		return ui.Usage("-to %d is not a revision number", to).WithHint("`instar service history %s` lists them", name)
	}
	if c.Bool("restore-data") {
		return u.rollbackWithData(c, api, name)
	}
	a, err := api.Rollback(c.Context, connect.Write(c), name, c.Int("to"))
	if err != nil {
		return err
	}
	return u.rolledBack(c, api, a)
}

// rolledBack prints the result of a rollback, and follows its rollout.
func (u commands) rolledBack(c *cli.Context, api *client.Client, a core.Applied) error {
	return follow.Applied(u.UI, c, api, a, "rolled back", func(r *core.Rollout) int {
		switch {
		case a.Revision != 0:
			return a.Revision
		case r.Kind == core.RolloutRollback: // an older daemon does not send the revision
			return r.To
		}
		return r.From
	})
}

func (u commands) rollbackEnvironment(c *cli.Context, api *client.Client) error {
	if c.IsSet("to") || c.IsSet("restore-data") {
		return ui.Usage("-to and -restore-data are for one service, not for an environment").
			WithHint("instar rollback -environment %s", c.String("environment"))
	}
	a, err := api.RollbackEnvironment(c.Context, connect.Write(c), c.String("environment"))
	if err != nil {
		return err
	}
	return follow.Applied(u.UI, c, api, a, "rolled back", func(r *core.Rollout) int { return r.LeadsTo() })
}
