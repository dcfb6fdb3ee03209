package deploy

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) environmentCommand() *cli.Command {
	return &cli.Command{
		Name: "environment", Aliases: []string{"env"}, Usage: "services that switch together: list, show, copy, remove",
		Subcommands: []*cli.Command{
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list environments with their services",
				Description: "An environment is declared with environment \"shop\" { services = [\"web\", \"api\"] }.\n\n" +
					"Example:\n  instar environment list",
				Action: connect.NoArgument(u.environmentList),
			},
			{
				Name: "show", Usage: "show an environment and its newest rollout", ArgsUsage: "ENVIRONMENT",
				Description: "Example:\n  instar environment show shop",
				Action:      connect.OneArgument("environment", u.environmentShow),
			},
			{
				Name: "copy", Usage: "make a parallel environment, for example for a branch", ArgsUsage: "ENVIRONMENT",
				Description: "The copy has services, configs and routes of its own, whose names begin with its name, and " +
					"one instance of each service.\n" +
					"It answers at the hosts of the original with its name before them: review-42.shop.example. If there " +
					"is a secret review-42-db,\n" +
					"the copy uses it instead of db. It calls the same services outside the environment as the original, " +
					"except those named\n" +
					"with -with. Its tasks use such a service, or a secret of the original, only with -share.\n" +
					"The command shows a plan, and asks on a terminal.\n" +
					"Repeat it to extend the time; with -update, the copy also gets the versions that serve in the original.\n\n" +
					"Example:\n  instar environment copy shop -as review-42 -with db -ttl 3d",
				Flags: append(follow.RolloutFlags(),
					&cli.StringFlag{Name: "as", Usage: "the `NAME` of the copy", Required: true},
					&cli.DurationFlag{
						Name: "ttl", Usage: "remove the copy after this `TIME`, for example 8h or 3d (0 or default: never)",
					},
					&cli.StringFlag{Name: "host", Usage: "the `HOST` name of its routes"},
					&cli.IntFlag{Name: "count", Usage: "the `NUMBER` of instances of each service", Value: 1},
					&cli.StringSliceFlag{
						Name: "with", Usage: "also copy this `SERVICE` outside the environment, with new volumes (may be repeated)",
					},
					&cli.BoolFlag{
						Name: "with-data", Usage: "fill its volumes from the newest snapshots of the original; with -update: again",
					},
					&cli.StringSliceFlag{
						Name: "share", Usage: "let tasks of the copy use this `SERVICE` outside it, or secret.NAME (may be repeated)",
					},
					&cli.BoolFlag{
						Name: "update", Usage: "replace the services of a copy that exists by those that serve in the original",
					},
					&cli.BoolFlag{Name: "plan", Usage: "only show the plan"},
					ui.YesFlag(), ui.ReasonFlag()),
				Action: connect.OneArgument("environment", u.environmentCopy),
			},
			{
				Name: "remove", Aliases: []string{"rm"}, Usage: "remove an environment", ArgsUsage: "ENVIRONMENT",
				Description: "Its services stay, and switch on their own from then on. With -services they are deleted, " +
					"too.\n\nExample:\n  instar environment remove review-42 -services -wait",
				Flags: append(follow.RolloutFlags(),
					&cli.BoolFlag{Name: "services", Usage: "delete its services, too"}, ui.YesFlag(), ui.ReasonFlag()),
				Action: connect.OneArgument("environment", u.environmentRemove),
			},
		},
	}
}

func (u commands) environmentList(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.Environments, client.List{})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error {
		if len(items) == 0 {
			u.Say("no environments; declare one with environment \"shop\" { services = [\"web\", \"api\"] }\n")
			return nil
		}
		t := table.New("ENVIRONMENT", "SERVICES", "ROLLOUT", "ENDS")
		for i := range items {
			is := &items[i].Environment
			ends := ""
			if !is.Until.IsZero() {
				ends = is.Until.Local().Format("2006-01-02 15:04")
			}
			t.Row(is.Name, strings.Join(is.AllServices(), ", "), environmentState(&items[i]), ends)
		}
		return t.Write(u.Out, u.Style)
	})
}

// environmentState describes the newest rollout of an environment: "shop/3 verifying", or the phase that most of its
// services must still leave.
func environmentState(v *core.EnvironmentView) string {
	if len(v.Rollouts) == 0 {
		return ""
	}
	least := v.Rollouts[0].Phase
	for i := range v.Rollouts {
		least = min(least, v.Rollouts[i].Phase)
	}
	return v.Rollouts[0].Environment.ID() + " " + least.String()
}

func (u commands) environmentShow(c *cli.Context, api *client.Client, name string) error {
	v, err := api.Environment(c.Context, name)
	if err != nil {
		return err
	}
	return u.Show(c, v, func() error {
		is := &v.Environment
		u.Say("%s   %s\n", u.Style.Bold(fmt.Sprintf("environment %q", is.Name)), environmentState(&v))
		if is.PreviewHost != "" {
			u.Say("  preview  %s\n", is.PreviewHost)
		}
		if is.CopyOf != "" {
			u.Say("  copy of  %s\n", is.CopyOf)
		}
		if len(is.Own) > 0 {
			u.Say("  with     %s\n", strings.Join(is.Own, ", "))
		}
		if len(is.Shared) > 0 {
			u.Say("  shares   %s\n", strings.Join(is.Shared, ", "))
		}
		if !is.Until.IsZero() {
			u.Say("  ends     %s\n", is.Until.Local().Format("2006-01-02 15:04"))
		}
		t := table.New("SERVICE", "SERVES", "ROLLOUT", "PHASE")
		for _, service := range is.Services {
			id, phase := "", ""
			for i := range v.Rollouts {
				if r := &v.Rollouts[i]; r.Service == service {
					id, phase = r.ID(), r.Phase.String()
				}
			}
			t.Row(service, fmt.Sprintf("revision %d", v.Active[service]), id, phase)
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) environmentCopy(c *cli.Context, api *client.Client, name string) error {
	asked := core.EnvironmentCopy{
		As: c.String("as"), Host: c.String("host"), Count: c.Int("count"), Update: c.Bool("update"), Plan: true,
		TTL: core.Duration(c.Duration("ttl")), Forever: c.IsSet("ttl") && c.Duration("ttl") == 0,
		Outside:  &core.CopyOutside{With: c.StringSlice("with"), Share: c.StringSlice("share")},
		WithData: c.Bool("with-data"),
	}
	planned, err := api.CopyEnvironment(c.Context, connect.Write(c), name, asked)
	switch {
	case core.CodeOf(err) == core.CodeRefused && !c.Bool("plan"):
		// by a policy: the daemon refuses the copy, too, and records that
	case err != nil:
		return err
	case c.Bool("plan"):
		return u.Show(c, planned.Plan, func() error { return u.PrintPlan(planned.Plan) })
	default:
		if err := u.confirmCopy(c, planned.Plan); err != nil {
			return err
		}
	}
	asked.Plan = false
	a, err := api.CopyEnvironment(c.Context, connect.Write(c), name, asked)
	if err != nil {
		return err
	}
	for i := 0; i < len(a.Restores) && !c.Bool("detach"); i++ {
		if err := u.awaitRestore(c, api, &a.Restores[i]); err != nil {
			return err
		}
	}
	return follow.Applied(u.UI, c, api, a, "environment "+asked.As+" is changed", nil)
}

// confirmCopy shows the plan of a copy. It asks only on a terminal: scripts need no -yes, because each risk has a flag
// of its own.
func (u commands) confirmCopy(c *cli.Context, plan *core.Plan) error {
	if ui.ForPrograms(c) {
		return nil
	}
	if err := u.PrintPlan(plan); err != nil {
		return err
	}
	if !u.CanPrompt || len(plan.Services) == 0 || !plan.Changes() {
		return nil
	}
	return u.Confirm(c, "Copy?")
}

func (u commands) environmentRemove(c *cli.Context, api *client.Client, name string) error {
	services := c.Bool("services")
	var deleted []string
	if services {
		v, err := api.Environment(c.Context, name)
		if err != nil {
			return err
		}
		deleted = v.Environment.AllServices()
		if v.Environment.CopyOf != "" && !ui.ForPrograms(c) {
			u.Say("%s is a copy of %s: the data in its volumes is deleted with it\n", name, v.Environment.CopyOf)
		}
		if err := u.Confirm(c, fmt.Sprintf("Delete the services %s?", strings.Join(deleted, ", "))); err != nil {
			return err
		}
	}
	a, err := api.RemoveEnvironment(c.Context, connect.Write(c), name, services)
	if err != nil {
		return err
	}
	if !services {
		return follow.Applied(u.UI, c, api, a, "environment "+name+" is removed", nil)
	}
	return follow.Work{
		Begun: "environment " + name + " is removed, and its services are being deleted", Shows: "instar service list",
		Left: follow.Deleted(api, deleted...), Done: "the services of environment " + name + " are deleted",
	}.FollowApplied(u.UI, c, a)
}
