package main

import (
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u *ui) rolloutCommand() *cli.Command {
	return &cli.Command{Name: "rollout", Usage: "rollouts: list, show, watch, abort, pause, resume, promote, approve, reject", Subcommands: append([]*cli.Command{
		{
			Name: "list", Aliases: []string{"ls"}, Usage: "list the rollouts of one or all services", ArgsUsage: "[SERVICE]",
			Description: "Example:\n  instar rollout list shop",
			Flags:       []cli.Flag{&cli.BoolFlag{Name: "active", Usage: "only rollouts in progress"}}, Action: connected(u.rolloutList),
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
			Flags: append(waitFlags(), reasonFlag()), Action: oneArgument("rollout", u.abortNamed),
		},
	}, u.canaryCommands()...)}
}

var rolloutID = regexp.MustCompile(`^[a-z0-9-]+/[1-9][0-9]*$`)

// oneRollout makes the action of a command that takes the id of a rollout.
func oneRollout(do func(c *cli.Context, api *client.Client, id string) error) cli.ActionFunc {
	return oneArgument("rollout", func(c *cli.Context, api *client.Client, id string) error {
		if !rolloutID.MatchString(id) {
			return usage("%q is not the id of a rollout", id).withHint("an id is SERVICE/NUMBER, for example shop/3; instar rollout list shows them")
		}
		return do(c, api, id)
	})
}

// abortNamed aborts the rollout with an id, or the one that a service has in progress.
func (u *ui) abortNamed(c *cli.Context, api *client.Client, name string) error {
	if core.CheckName("service", name) != nil {
		return oneRollout(u.rolloutAbort)(c)
	}
	service, err := api.Service(c.Context, name, 0)
	if err != nil {
		return err
	}
	if service.Rollout == nil || service.Rollout.Rollout.Phase.Done() {
		return usage("service %q has no rollout in progress", name).withHint("to undo the latest one: instar rollback %s", name)
	}
	return u.rolloutAbort(c, api, service.Rollout.Rollout.ID())
}

func (u *ui) rolloutList(c *cli.Context, api *client.Client) error {
	if c.NArg() > 1 {
		return usage("expected at most one service")
	}
	items, err := fetchAll(c.Context, api.Rollouts, client.List{Service: c.Args().First(), Active: c.Bool("active")})
	if err != nil {
		return err
	}
	return u.show(c, items, func() error {
		t := table.New("ROLLOUT", "KIND", "REVISION", "PHASE", "STARTED", "REASON")
		for i := range items {
			r := &items[i].Rollout
			why := r.Reason
			if r.Failure != nil {
				why = r.Failure.Message
			}
			t.Row(r.ID(), string(r.Kind), fmt.Sprintf("%s → %d", number(r.From), r.To), rolloutPhase(u.style, r.Phase), ago(r.Started), value(why))
		}
		return t.Write(u.out, u.style)
	})
}

func (u *ui) rolloutShow(c *cli.Context, api *client.Client, id string) error {
	v, err := api.Rollout(c.Context, id)
	if err != nil {
		return err
	}
	return u.show(c, v, func() error {
		u.printRollout(&v)
		if v.Rollout.Failure != nil {
			for _, line := range v.Rollout.Failure.Logs {
				say(u.out, "    | %s\n", table.Clean(line))
			}
		}
		for i := range v.Rollout.Verdicts {
			verdict := &v.Rollout.Verdicts[i]
			say(u.out, "    analysis %s: %s: %s\n", verdict.At.Local().Format(time.TimeOnly), verdict.Outcome, table.Clean(verdict.Text))
		}
		say(u.out, "\n")
		t := table.New("PHASE", "AT", "NOTE")
		for _, h := range v.Rollout.History {
			t.Row(rolloutPhase(u.style, h.Phase), h.At.Local().Format("2006-01-02 15:04:05.000"), table.Clean(h.Note))
		}
		return t.Write(u.out, u.style)
	})
}

func (u *ui) rolloutWatch(c *cli.Context, api *client.Client, id string) error {
	if err := u.wait(c.Context, api, []string{id}, toSucceed, c.Duration("timeout"), machine(c)); err != nil || !machine(c) {
		return err
	}
	v, err := api.Rollout(c.Context, id)
	if err != nil {
		return err
	}
	return u.show(c, v, nil)
}

func (u *ui) rolloutAbort(c *cli.Context, api *client.Client, id string) error {
	a, err := api.Abort(c.Context, writeOptions(c), id)
	if err != nil {
		return err
	}
	return u.applied(c, api, a, "aborted", func(r *core.Rollout) int { return r.From })
}

func (u *ui) rollbackCommand() *cli.Command {
	return &cli.Command{
		Name: "rollback", Usage: "undo the latest deploy of a service, or roll it back to a given revision", ArgsUsage: "SERVICE",
		Description: "Without -to, the revision that the latest apply replaced serves again. If that apply has failed or was already rolled back,\n" +
			"nothing changes and the exit code is 0, so the command is safe to repeat, also after a failed apply.\n" +
			"For an older revision, use -to; instar service history lists the numbers.\n" +
			"A rollback takes less than a second while the instances of the previous revision still run.\n\n" +
			"Examples:\n  instar rollback shop\n  instar apply shop.hcl -yes || instar rollback shop\n  instar rollback shop -to 3\n  instar rollback redis -restore-data\n  instar rollback -environment shop",
		Flags: append(waitFlags(), &cli.IntFlag{Name: "to", Usage: "the `REVISION` to serve (default: the one that the latest apply replaced)"},
			&cli.BoolFlag{Name: "restore-data", Usage: "also restore the volumes as that revision has left them; the current data is saved first"},
			&cli.StringFlag{Name: "environment", Usage: "undo the latest deploy of all services of the `ENVIRONMENT`, at the same moment"},
			reasonFlag()),
		Action: func(c *cli.Context) error {
			if c.IsSet("environment") {
				return noArgument(u.rollbackEnvironment)(c)
			}
			return oneArgument("service", u.rollback)(c)
		},
	}
}

func (u *ui) rollback(c *cli.Context, api *client.Client, name string) error {
	if to := c.Int("to"); to < 0 || to == 0 && c.IsSet("to") {
		return usage("-to %d is not a revision number", to).withHint("instar service history %s lists them", name)
	}
	if c.Bool("restore-data") {
		return u.rollbackWithData(c, api, name)
	}
	a, err := api.Rollback(c.Context, writeOptions(c), name, c.Int("to"))
	if err != nil {
		return err
	}
	return u.rolledBack(c, api, a)
}

// rolledBack prints the result of a rollback, and follows its rollout.
func (u *ui) rolledBack(c *cli.Context, api *client.Client, a core.Applied) error {
	return u.applied(c, api, a, "rolled back", func(r *core.Rollout) int {
		switch {
		case a.Revision != 0:
			return a.Revision
		case r.Kind == core.RolloutRollback: // an older daemon does not send the revision
			return r.To
		}
		return r.From
	})
}

func (u *ui) rollbackEnvironment(c *cli.Context, api *client.Client) error {
	if c.IsSet("to") || c.IsSet("restore-data") {
		return usage("-to and -restore-data are for one service, not for an environment").withHint("instar rollback -environment %s", c.String("environment"))
	}
	a, err := api.RollbackEnvironment(c.Context, writeOptions(c), c.String("environment"))
	if err != nil {
		return err
	}
	return u.applied(c, api, a, "rolled back", func(r *core.Rollout) int { return r.LeadsTo() })
}

func (u *ui) revisionCommand() *cli.Command {
	return &cli.Command{Name: "revision", Usage: "revisions: show", Subcommands: []*cli.Command{
		{Name: "show", Usage: "show a revision", ArgsUsage: "SERVICE NUMBER", Description: "Example:\n  instar revision show shop 2 -o json", Action: connected(u.revisionShow)},
	}}
}

func (u *ui) revisionShow(c *cli.Context, api *client.Client) error {
	n, err := strconv.Atoi(c.Args().Get(1))
	if c.NArg() != 2 || err != nil || n < 1 {
		return usage("expected a service and a revision number").withHint("instar revision show shop 2")
	}
	r, err := api.Revision(c.Context, c.Args().First(), n)
	if err != nil {
		return err
	}
	return u.show(c, r, func() error {
		say(u.out, "%s revision %d\n  digest    %s\n  created   %s\n  artifact  %s\n            %s\n  compute   %s\n", u.style.Bold(r.Service), r.Number,
			r.Digest, r.Created.Local().Format("2006-01-02 15:04:05"), table.Clean(r.Spec.Artifact.Source), r.Spec.Artifact.Digest, r.Spec.Compute.Driver)
		data, err := toYAMLValue(r.Spec)
		if err != nil {
			return err
		}
		say(u.out, "\n%s", data)
		return nil
	})
}
