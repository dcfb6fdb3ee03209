package deploy

import (
	"fmt"
	"regexp"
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
	return &cli.Command{
		Name: "rollout", Usage: "rollouts: list, show, watch, abort, pause, resume, promote, approve, reject",
		Subcommands: append([]*cli.Command{
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list the rollouts of one or all services", ArgsUsage: "[SERVICE]",
				Description: "Example:\n  instar rollout list shop",
				Flags:       []cli.Flag{&cli.BoolFlag{Name: "active", Usage: "only rollouts in progress"}},
				Action:      connect.Action(u.rolloutList),
			},
			{
				Name: "show", Usage: "show a rollout with its history", ArgsUsage: "SERVICE[/NUMBER]",
				Description: "Example:\n  instar rollout show shop/3", Action: oneRollout(u.rolloutShow),
			},
			{
				Name: "watch", Usage: "follow a rollout to its end", ArgsUsage: "SERVICE[/NUMBER]",
				Description: "Example:\n  instar rollout watch shop/3",
				Flags:       []cli.Flag{&cli.DurationFlag{Name: "timeout", Usage: "how long to wait (exit code 3)"}},
				Action:      oneRollout(u.rolloutWatch),
			},
			{
				Name: "abort", Usage: "stop a rollout and return all traffic to the revision before it",
				ArgsUsage: "SERVICE[/NUMBER]",
				Description: "Waits until the previous revision has all traffic. The exit code is also 0 if the rollout " +
					"has already failed or is rolling back.\n\n" +
					"Example:\n  instar rollout abort shop/3",
				Flags: append(follow.RolloutFlags(), ui.ReasonFlag()), Action: connect.OneArgument("rollout", u.abortNamed),
			},
		}, u.canaryCommands()...),
	}
}

var rolloutID = regexp.MustCompile(`^[a-z0-9-]+/[1-9][0-9]*$`)

// oneRollout makes the action of a command that takes the id of a rollout, or a service for its newest one.
func oneRollout(do func(c *cli.Context, api *client.Client, id string) error) cli.ActionFunc {
	return connect.OneArgument("rollout", func(c *cli.Context, api *client.Client, id string) error {
		if core.CheckName("service", id) == nil {
			service, err := api.Service(c.Context, id, 0)
			if err != nil {
				return err
			}
			id = core.RolloutID(id, service.Service.Rollouts)
		}
		if !rolloutID.MatchString(id) {
			return ui.Usage("%q is not the id of a rollout", id).
				WithHint("an id is SERVICE/NUMBER, for example shop/3; `instar rollout list` shows them")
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
		return ui.Usage("service %q has no rollout in progress", name).
			WithHint("`instar service history %s` lists the revisions to which you can roll back", name)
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
		t := table.New("ROLLOUT", "KIND", "REVISION", "PHASE", "STARTED", "REASON", "BY", "FAILURE")
		for i := range items {
			r := &items[i].Rollout
			author, reason := authorAndReason(r)
			failure := ""
			if r.Failure != nil {
				failure = r.Failure.Message
			}
			t.Row(r.ID(), string(r.Kind), fmt.Sprintf("%s → %d", table.Number(r.From), r.To),
				phaseWithResult(u.Style, r), table.Ago(r.Started), reason, author, table.Abbreviate(failure))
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
		if e := v.Rollout.Evidence; e != nil && (v.Rollout.Phase.Done() || e.Warning != "") {
			u.Tell("    revision %d %s\n", v.Rollout.To, e.Text())
			if e.Warning != "" {
				u.Tell("    %s %s\n", u.Style.Warn("!"), table.Clean(e.Warning))
			}
		}
		for i := range v.Rollout.Verdicts {
			verdict := &v.Rollout.Verdicts[i]
			u.Say("    analysis %s: %s: %s\n",
				verdict.At.Local().Format(time.TimeOnly), verdict.Outcome, table.Clean(verdict.Text))
		}
		u.Say("\n")
		t := table.New("PHASE", "AT", "NOTE")
		for _, h := range v.Rollout.History {
			t.Row(rolloutPhase(u.Style, h.Phase), h.At.Local().Format("2006-01-02 15:04:05.000"), table.Clean(h.Note))
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) rolloutWatch(c *cli.Context, api *client.Client, id string) error {
	if err := follow.Rollouts(u.UI, c, api, []string{id}, follow.ToSucceed); err != nil || !ui.ForPrograms(c) {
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

// rolloutPhase names the phase of a rollout, in colour.
// phaseWithResult returns the phase of a rollout, and its result if the phase would hide that.
func phaseWithResult(s table.Style, r *core.Rollout) string {
	switch result := r.Result(); {
	case result == core.ResultBroken && r.Phase.Good():
		return s.Bad(r.Phase.String() + ", " + string(result))
	case result == core.ResultDoubtful:
		return s.Warn(r.Phase.String() + ", " + string(result))
	}
	return rolloutPhase(s, r.Phase)
}

func rolloutPhase(s table.Style, p core.RolloutPhase) string {
	switch {
	case p.Good():
		return s.Good(p.String())
	case p.Over() && p != core.RolloutSuperseded, p == core.RolloutRollingBack:
		return s.Bad(p.String())
	case p == core.RolloutSuperseded:
		return s.Faint(p.String())
	}
	return s.Warn(p.String())
}
