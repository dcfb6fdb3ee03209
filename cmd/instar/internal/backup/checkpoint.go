package backup

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) checkpointCommand() *cli.Command {
	reason := ui.ReasonFlag()
	return &cli.Command{
		Name: "checkpoint", Usage: "named states of all services, for a rollback: create, list, restore, delete",
		Subcommands: []*cli.Command{
			{
				Name: "create", Usage: "name the current state, or an earlier one", ArgsUsage: "NAME",
				Description: "Examples:\n  instar checkpoint create before-the-sale\n" +
					"  instar checkpoint create monday -at 2026-11-23T08:00:00Z",
				Flags: []cli.Flag{
					&cli.StringFlag{
						Name: "at", Usage: "the `POINT` in the log: the number of a record or a time (default: now)",
					}, reason,
				}, Action: connect.OneArgument("checkpoint", u.checkpointCreate),
			},
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list checkpoints",
				Description: "Example:\n  instar checkpoint list", Action: connect.NoArgument(u.checkpointList),
			},
			{
				Name: "restore", Usage: "roll all services back to a checkpoint", ArgsUsage: "NAME|SEQ|TIME",
				Description: "Starts a rollout for each service that has changed since, and follows them until the " +
					"earlier revisions serve.\n\nExamples:\n  instar checkpoint restore before-the-sale\n" +
					"  instar checkpoint restore 2026-11-23T08:00:00Z -plan",
				Flags: append(follow.RolloutFlags(),
					&cli.BoolFlag{Name: "plan", Usage: "only show the changes"},
					&cli.BoolFlag{Name: "delete-newer", Usage: "also delete services that did not exist then"},
					ui.YesFlag(), reason),
				Action: connect.OneArgument("checkpoint, record or time", u.checkpointRestore),
			},
			{
				Name: "delete", Usage: "delete a checkpoint; the log keeps its records", ArgsUsage: "NAME",
				Description: "Example:\n  instar checkpoint delete before-the-sale",
				Action:      connect.OneArgument("checkpoint", u.checkpointDelete),
			},
		},
	}
}

// point reads a record's number or a time. An empty text is the zero value.
func point(text string) (core.Point, error) {
	if seq, err := strconv.ParseUint(text, 10, 64); err == nil {
		return core.Point{Seq: seq}, nil
	}
	at, err := ui.ParseTime(text, time.Local)
	return core.Point{Time: at}, err
}

// pointOrName also reads the name of a checkpoint. A text such as 2026-03-01 or 2h is one if that checkpoint exists.
func pointOrName(c *cli.Context, api *client.Client, text string) (core.Point, error) {
	at, err := point(text)
	isValid := err == nil
	if at.Seq != 0 || core.CheckName("checkpoint", text) != nil {
		return at, err
	}

	if isValid {
		all, err := connect.All(c.Context, api.Checkpoints, client.List{})
		if !slices.ContainsFunc(all, func(p core.Checkpoint) bool { return p.Name == text }) {
			return at, err
		}
	}
	return core.Point{Checkpoint: text}, nil
}

func (u commands) checkpointCreate(c *cli.Context, api *client.Client, name string) error {
	at, err := point(c.String("at"))
	if err != nil {
		return err
	}

	receipt, err := api.CreateCheckpoint(c.Context, connect.Write(c), name, at)
	if err != nil {
		return err
	}
	return u.Done(c, receipt, "checkpoint %s is created; to roll back to it: instar checkpoint restore %s", name, name)
}

func (u commands) checkpointList(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.Checkpoints, client.List{})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error {
		t := table.New("NAME", "RECORD", "TIME", "CREATED", "BY", "REASON")
		for i := range items {
			p := &items[i]
			t.Row(p.Name, strconv.FormatUint(p.Seq, 10), p.Time.Local().Format(time.DateTime), table.Ago(p.Created),
				p.By, table.Clean(p.Reason))
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) checkpointRestore(c *cli.Context, api *client.Client, text string) error {
	to, err := pointOrName(c, api, text)
	if err != nil {
		return err
	}

	plan, err := api.PlanReturnFor(c.Context, c.String("reason"), to)
	if err != nil {
		return err
	}
	if !ui.ForPrograms(c) {
		u.printReturn(&plan, c.Bool("delete-newer"))
		u.sayDataAtReturn(c, api, &plan)
	}
	if c.Bool("plan") {
		return cmp.Or(u.Show(c, plan, func() error { return nil }), ui.RefusedPlan(plan.Plan))
	}
	question, run := "Roll back?", api.Return
	if len(plan.Replaced) > 0 {
		question, run = "Roll back, with the current values of these secrets?", api.ReturnWithCurrentSecrets
	}
	if err := u.Confirm(c, question); err != nil {
		return err
	}
	back, err := run(c.Context, connect.Write(c), to, c.Bool("delete-newer"))
	if err != nil {
		return err
	}
	rest, deleted := follow.ScaledAsPlanned(api, back.Plan), []string(nil)
	if c.Bool("delete-newer") && len(back.Newer) > 0 {
		rest, deleted = append(rest, follow.Deleted(api, back.Newer...)), back.Newer
	}
	err = u.Show(c, back, func() error {
		u.SayWarnings(back.Warnings)
		switch {
		case back.Receipt.Seq == 0 && len(deleted) > 0:
			u.Say("deleting %s\n", strings.Join(deleted, ", "))
		case back.Receipt.Seq == 0:
			u.SayDone("nothing to change\n")
		case len(back.Rollouts) == 0:
			u.SayDone("applied, without a rollout (record %d)\n", back.Receipt.Seq)
		case c.Bool("detach"):
			u.SayDone("started rollouts: %s\n  follow one with: instar rollout watch %s\n",
				strings.Join(back.Rollouts, ", "), back.Rollouts[0])
		}
		return nil
	})
	if err == nil && len(back.Rollouts) > 0 && !c.Bool("detach") {
		err = follow.Rollouts(u.UI, c, api, back.Rollouts, follow.AsPlanned(plan.Plan))
	}
	if err != nil {
		return err
	}
	return follow.Rest(u.UI, c, rest...)
}

// printReturn shows what a rollback to a checkpoint changes.
func (u commands) printReturn(r *core.Return, deleteNewer bool) {
	u.Say("state at record %d:\n", r.Seq)
	for i := range r.Plan.Services {
		s := &r.Plan.Services[i]
		switch s.Action {
		case core.ActionNone:
			u.Say("  %s   no change\n", s.Service)
		case core.ActionScale:
			u.Say("  %s   %s\n", s.Service, english.Count(s.Count, "instance"))
		case core.ActionCreate:
			u.Say("  %s   is created again, %s\n", s.Service, english.Count(s.Count, "instance"))
		default:
			u.Say("  %s   %s, %s\n", s.Service, ui.Transition(s.From, s.To), english.Count(s.Count, "instance"))
		}
	}
	for i := range r.Plan.Services {
		for _, line := range r.Plan.Services[i].Warnings {
			u.Say("  %s %s: %s\n", u.Style.Warn("!"), r.Plan.Services[i].Service, table.Clean(line))
		}
	}
	for _, line := range r.Warnings {
		u.Say("  %s %s\n", u.Style.Warn("!"), table.Clean(line))
	}
	for _, v := range r.Replaced {
		u.Say("  %s %s: value %d of secret %s is destroyed, so it gets the current value %d\n",
			u.Style.Warn("!"), v.Service, v.Destroyed, v.Secret, v.Current)
	}
	for _, name := range r.Newer {
		if deleteNewer {
			u.Say("  %s   %s\n", name, u.Style.Bad("is deleted: it did not exist then"))
		} else {
			u.Say("  %s   stays, although it did not exist then (-delete-newer deletes it)\n", name)
		}
	}
}

func (u commands) checkpointDelete(c *cli.Context, api *client.Client, name string) error {
	receipt, err := api.DeleteCheckpoint(c.Context, client.Write{}, name)
	if err != nil {
		return err
	}
	return u.Done(c, receipt, "checkpoint %s is deleted", name)
}
