package deploy

import (
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) rolloutCommand() *cli.Command {
	return &cli.Command{Name: "rollout", Usage: "rollouts: list, show, watch, abort, pause, resume, promote, approve, reject", Subcommands: append([]*cli.Command{
		{
			Name: "list", Aliases: []string{"ls"}, Usage: "list the rollouts of one or all services", ArgsUsage: "[SERVICE]",
			Description: "Example:\n  instar rollout list shop",
			Flags:       []cli.Flag{&cli.BoolFlag{Name: "active", Usage: "only rollouts in progress"}}, Action: connect.Action(u.rolloutList),
		},
		{Name: "show", Usage: "show a rollout with its history", ArgsUsage: "SERVICE/NUMBER", Description: "Example:\n  instar rollout show shop/3", Action: oneRollout(u.rolloutShow)},
		{
			Name: "watch", Usage: "follow a rollout to its end", ArgsUsage: "SERVICE/NUMBER", Description: "Example:\n  instar rollout watch shop/3",
			Flags: []cli.Flag{&cli.DurationFlag{Name: "timeout", Usage: "how long to wait (exit code 3)"}}, Action: oneRollout(u.rolloutWatch),
		},
		{
			Name: "abort", Usage: "stop a rollout and return all traffic to the revision before it", ArgsUsage: "SERVICE[/NUMBER]",
			Description: "Waits until the previous revision has all traffic. The exit code is also 0 if the rollout has already failed or is rolling back.\n\n" +
				"Example:\n  instar rollout abort shop/3",
			Flags: append(follow.RolloutFlags(), ui.ReasonFlag()), Action: connect.OneArgument("rollout", u.abortNamed),
		},
	}, u.canaryCommands()...)}
}

var rolloutID = regexp.MustCompile(`^[a-z0-9-]+/[1-9][0-9]*$`)

// oneRollout makes the action of a command that takes the id of a rollout.
func oneRollout(do func(c *cli.Context, api *client.Client, id string) error) cli.ActionFunc {
	return connect.OneArgument("rollout", func(c *cli.Context, api *client.Client, id string) error {
		if !rolloutID.MatchString(id) {
			return ui.Usage("%q is not the id of a rollout", id).WithHint("an id is SERVICE/NUMBER, for example shop/3; instar rollout list shows them")
		}
		return do(c, api, id)
	})
}

// abortNamed aborts the rollout with an id, or the one that a service has in progress.
func (u commands) abortNamed(c *cli.Context, api *client.Client, name string) error {
	if core.CheckName("service", name) != nil {
		return oneRollout(u.rolloutAbort)(c)
	}
	service, err := api.Service(c.Context, name, 0)
	if err != nil {
		return err
	}
	if service.Rollout == nil || service.Rollout.Rollout.Phase.Done() {
		return ui.Usage("service %q has no rollout in progress", name).WithHint("to undo the latest one: instar rollback %s", name)
	}
	return u.rolloutAbort(c, api, service.Rollout.Rollout.ID())
}

func (u commands) rolloutList(c *cli.Context, api *client.Client) error {
	if c.NArg() > 1 {
		return ui.Usage("expected at most one service")
	}
	items, err := connect.All(c.Context, api.Rollouts, client.List{Service: c.Args().First(), Active: c.Bool("active")})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error {
		t := table.New("ROLLOUT", "KIND", "REVISION", "PHASE", "STARTED", "REASON")
		for i := range items {
			r := &items[i].Rollout
			why := r.Reason
			if r.Failure != nil {
				why = r.Failure.Message
			}
			t.Row(r.ID(), string(r.Kind), fmt.Sprintf("%s → %d", ui.Number(r.From), r.To), ui.RolloutPhase(u.Style, r.Phase), ui.Ago(r.Started), ui.Abbreviate(why))
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) rolloutShow(c *cli.Context, api *client.Client, id string) error {
	v, err := api.Rollout(c.Context, id)
	if err != nil {
		return err
	}
	return u.Show(c, v, func() error {
		u.printRollout(&v)
		if v.Rollout.Failure != nil {
			for _, line := range v.Rollout.Failure.Logs {
				u.Say("    | %s\n", table.Clean(line))
			}
		}
		for i := range v.Rollout.Verdicts {
			verdict := &v.Rollout.Verdicts[i]
			u.Say("    analysis %s: %s: %s\n", verdict.At.Local().Format(time.TimeOnly), verdict.Outcome, table.Clean(verdict.Text))
		}
		u.Say("\n")
		t := table.New("PHASE", "AT", "NOTE")
		for _, h := range v.Rollout.History {
			t.Row(ui.RolloutPhase(u.Style, h.Phase), h.At.Local().Format("2006-01-02 15:04:05.000"), table.Clean(h.Note))
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) rolloutWatch(c *cli.Context, api *client.Client, id string) error {
	if err := follow.Rollouts(u.UI, c.Context, api, []string{id}, follow.ToSucceed, c.Duration("timeout"), ui.ForPrograms(c)); err != nil || !ui.ForPrograms(c) {
		return err
	}
	v, err := api.Rollout(c.Context, id)
	if err != nil {
		return err
	}
	return u.Show(c, v, nil)
}

func (u commands) rolloutAbort(c *cli.Context, api *client.Client, id string) error {
	a, err := api.Abort(c.Context, connect.Write(c), id)
	if err != nil {
		return err
	}
	return follow.Applied(u.UI, c, api, a, "aborted", func(r *core.Rollout) int { return r.From })
}

func (u commands) rollbackCommand() *cli.Command {
	return &cli.Command{
		Name: "rollback", Usage: "undo the latest deploy of a service, or roll it back to a given revision", ArgsUsage: "SERVICE",
		Description: "Without -to, the revision that the latest apply replaced serves again. If that apply has failed or was already rolled back,\n" +
			"nothing changes and the exit code is 0, so the command is safe to repeat, also after a failed apply.\n" +
			"For an older revision, use -to; instar service history lists the numbers.\n" +
			"A rollback takes less than a second while the instances of the previous revision still run.\n\n" +
			"Examples:\n  instar rollback shop\n  instar apply shop.hcl -yes || instar rollback shop\n  instar rollback shop -to 3\n  instar rollback redis -restore-data\n  instar rollback -environment shop",
		Flags: append(follow.RolloutFlags(), &cli.IntFlag{Name: "to", Usage: "the `REVISION` to serve (default: the one that the latest apply replaced)"},
			&cli.BoolFlag{Name: "restore-data", Usage: "also restore the volumes as that revision has left them; the current data is saved first"},
			&cli.StringFlag{Name: "environment", Usage: "undo the latest deploy of all services of the `ENVIRONMENT`, at the same moment"},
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
		return ui.Usage("-to %d is not a revision number", to).WithHint("instar service history %s lists them", name)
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
		return ui.Usage("-to and -restore-data are for one service, not for an environment").WithHint("instar rollback -environment %s", c.String("environment"))
	}
	a, err := api.RollbackEnvironment(c.Context, connect.Write(c), c.String("environment"))
	if err != nil {
		return err
	}
	return follow.Applied(u.UI, c, api, a, "rolled back", func(r *core.Rollout) int { return r.LeadsTo() })
}

func (u commands) revisionCommand() *cli.Command {
	return &cli.Command{Name: "revision", Usage: "revisions: show", Subcommands: []*cli.Command{
		{Name: "show", Usage: "show a revision", ArgsUsage: "SERVICE NUMBER", Description: "Example:\n  instar revision show shop 2 -o json", Action: connect.Action(u.revisionShow)},
	}}
}

func (u commands) revisionShow(c *cli.Context, api *client.Client) error {
	n, err := strconv.Atoi(c.Args().Get(1))
	if c.NArg() != 2 || err != nil || n < 1 {
		return ui.Usage("expected a service and a revision number").WithHint("instar revision show shop 2")
	}
	r, err := api.Revision(c.Context, c.Args().First(), n)
	if err != nil {
		return err
	}
	return u.Show(c, r, func() error {
		u.Say("%s revision %d\n  digest    %s\n  created   %s\n  artifact  %s\n            %s\n  compute   %s\n", u.Style.Bold(r.Service), r.Number,
			r.Digest, r.Created.Local().Format("2006-01-02 15:04:05"), table.Clean(r.Spec.Artifact.Source), r.Spec.Artifact.Digest, r.Spec.Compute.Driver)
		data, err := ui.YAML(r.Spec)
		if err != nil {
			return err
		}
		u.Say("\n%s", data)
		return nil
	})
}
