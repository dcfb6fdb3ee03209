package deploy

import (
	"context"
	"fmt"
	"slices"
	"strconv"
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

func (u commands) serviceCommand() *cli.Command {
	reason := ui.ReasonFlag()
	return &cli.Command{
		Name: "service", Usage: "services: list, show, history, diff, scale, restart, rebalance, delete",
		Subcommands: []*cli.Command{
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list services with their state",
				Description: "Example:\n  instar service list -o json", Action: connect.NoArgument(u.serviceList),
			},
			{
				Name: "show", Usage: "show a service with its instances", ArgsUsage: "SERVICE",
				Description: "Example:\n  instar service show shop",
				Flags:       []cli.Flag{atFlag()}, Action: connect.OneArgument("service", u.serviceShow),
			},
			{
				Name: "history", Usage: "list the revisions of a service, newest first", ArgsUsage: "SERVICE",
				Description: "Example:\n  instar service history shop", Action: connect.OneArgument("service", u.serviceHistory),
			},
			{
				Name: "diff", Usage: "compare two revisions of a service", ArgsUsage: "SERVICE [FROM [TO]]",
				Description: "Without numbers: the desired revision and the one before it.\n\nExample:\n" +
					"  instar service diff shop 1 3", Action: connect.Action(u.serviceDiff),
			},
			{
				Name: "scale", Usage: "change the number of instances", ArgsUsage: "SERVICE COUNT",
				Description: "Creates no revision. The number stays until a declaration has another count; an apply " +
					"without a count keeps it.\n" +
					"For a service that scales automatically, -for says how long the number is fixed.\n\nExample:\n" +
					"  instar service scale shop 5 -wait\n  instar service scale web 12 -for 1h",
				Flags: append(follow.WaitFlags("all of them are healthy"), reason,
					&cli.DurationFlag{
						Name: "for", Usage: "for a service that scales automatically: how long it keeps this number, for example 2h",
					}),
				Action: connect.Action(u.serviceScale),
			},
			{
				Name: "delete", Usage: "delete a service", ArgsUsage: "SERVICE",
				Description: "Removes its routes first, then stops its instances. The audit log keeps its history. An " +
					"apply of a service with the same name waits until the deletion is complete.\n\n" +
					"Example:\n  instar service delete shop -wait",
				Flags:  append(follow.WaitFlags("nothing is left of it"), reason, ui.YesFlag()),
				Action: connect.OneArgument("service", u.serviceDelete),
			},
			u.restartCommand(reason),
			u.rebalanceCommand(),
		},
	}
}

func atFlag() cli.Flag {
	return &cli.Uint64Flag{Name: "at", Usage: "show the state at this record `SEQ` of the audit log"}
}

func (u commands) serviceList(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.Services, client.List{})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error { u.printWaiting(items); return u.serviceTable(items) })
}

func (u commands) serviceTable(items []core.ServiceView) error {
	columns, scaled := []string{"SERVICE", "REVISION", "HEALTHY", "WARM", "ROLLOUT", "ROUTES"}, false
	for i := range items {
		scaled = scaled || items[i].Scaling != nil
	}
	if scaled {
		columns = slices.Insert(columns, 3, "SCALES")
	}
	t := table.New(columns...)
	for i := range items {
		v := &items[i]
		s := &v.Service
		healthy := fmt.Sprintf("%d/%d", v.Healthy, s.Count)
		if v.Healthy < s.Count {
			healthy = u.Style.Warn(healthy)
		}
		roll := ""
		if v.Rollout != nil {
			roll = fmt.Sprintf("%d %s", v.Rollout.Rollout.Number, rolloutPhase(u.Style, v.Rollout.Rollout.Phase))
		}
		if s.Deleting {
			roll = u.Style.Warn("deleting")
		}
		routes := make([]string, 0, len(v.Routes))
		for _, r := range v.Routes {
			routes = append(routes, ui.RouteAddress(r.Host, r.Listen, r.Path))
		}
		row := []string{s.Name, table.Number(s.Active), healthy, table.Number(s.Previous), roll, table.List(routes)}
		if scaled {
			row = slices.Insert(row, 3, u.scales(v.Scaling))
		}
		t.Row(row...)
	}
	if t.Len() == 0 {
		u.Say("no services; declare one with: instar apply FILE\n")
		return nil
	}
	return t.Write(u.Out, u.Style)
}

func (u commands) serviceShow(c *cli.Context, api *client.Client, name string) error {
	v, err := api.Service(c.Context, name, c.Uint64("at"))
	if err != nil {
		return err
	}
	return u.Show(c, v, func() error { return u.serviceDetail(c, api, &v) })
}

func (u commands) serviceDetail(c *cli.Context, api *client.Client, v *core.ServiceView) error {
	u.printWaiting([]core.ServiceView{*v})
	if err := u.serviceTable([]core.ServiceView{*v}); err != nil {
		return err
	}
	if c.Uint64("at") != 0 {
		return nil
	}
	if len(v.Violations) > 0 {
		u.Say("\n")
		if err := u.PrintViolations(v.Violations); err != nil {
			return err
		}
	}
	u.Say("\n")
	items, err := connect.All(c.Context, api.Instances, client.List{Service: v.Service.Name})
	if err != nil {
		return err
	}
	if err := u.PrintInstances(items); err != nil {
		return err
	}
	if v.Rollout != nil && !v.Rollout.Rollout.Phase.Over() {
		u.Say("\n")
		u.printRollout(v.Rollout)
	}
	return nil
}

func (u commands) serviceScale(c *cli.Context, api *client.Client) error {
	if c.NArg() != 2 {
		return ui.Usage("expected two arguments: a service and a number of instances").WithHint("instar service scale shop 5")
	}
	count, err := strconv.Atoi(c.Args().Get(1))
	if err != nil || count < 0 {
		return ui.Usage("%q is not a number of instances", c.Args().Get(1))
	}
	name := c.Args().First()
	write, done := connect.Write(c), fmt.Sprintf("service %s: %s desired", name, english.Count(count, "instance"))
	var a core.Applied
	if c.IsSet("for") {
		done += " until " + table.Clock(time.Now().Add(c.Duration("for")))
		a, err = api.OverrideScaling(c.Context, write, name, &count, c.Duration("for"))
	} else {
		a, err = api.Scale(c.Context, write, name, count)
	}
	if err != nil {
		return err
	}
	if err := follow.Applied(u.UI, c, api, a, done, nil); err != nil || !c.Bool("wait") {
		return err
	}
	err = follow.Until(u.UI, c, func(ctx context.Context) (string, error) {
		v, err := api.Service(ctx, name, 0)
		switch {
		case err != nil:
			return "", err
		case v.Service.Count != count:
			return "", ui.Failed("another command has scaled service %s to %d", name, v.Service.Count)
		case v.Healthy >= count:
			return "", nil
		}
		return fmt.Sprintf("service %s: %d of %d healthy", name, v.Healthy, count) + firstTrouble(v.Troubles), nil
	})
	if err != nil || ui.ForPrograms(c) {
		return err
	}
	u.SayDone("service %s: %d of %d healthy\n", name, count, count)
	return nil
}

// firstTrouble is the problem of the first unhealthy instance, with a leading separator.
func firstTrouble(troubles []core.Trouble) string {
	if len(troubles) == 0 {
		return ""
	}
	return fmt.Sprintf("; %s on %s: %s", troubles[0].Instance, troubles[0].Node, table.Clean(troubles[0].Message))
}

func (u commands) serviceDelete(c *cli.Context, api *client.Client, name string) error {
	if err := u.Confirm(c, fmt.Sprintf("Delete service %q, its routes and its instances?", name)); err != nil {
		return err
	}
	a, err := api.DeleteService(c.Context, connect.Write(c), name)
	if err != nil {
		return err
	}
	if err := follow.Applied(u.UI, c, api, a, fmt.Sprintf("service %s is being deleted", name), nil); err != nil ||
		!c.Bool("wait") {
		return err
	}
	if err := follow.Until(u.UI, c, deletion(api, name)); err != nil || ui.ForPrograms(c) {
		return err
	}
	u.SayDone("service %s is deleted\n", name)
	return nil
}

// deletion returns what is left of a service that is being deleted, for follow.Until.
func deletion(api *client.Client, name string) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		v, err := api.Service(ctx, name, 0)
		switch {
		case core.IsNotFound(err):
			return "", nil
		case err != nil:
			return "", err
		case !v.Service.Deleting:
			return "", nil // it has been created again
		}
		p, err := api.Instances(ctx, client.List{Service: name, Limit: 1000})
		if err != nil {
			return "", err
		}
		return fmt.Sprintf("service %s is being deleted: %s left", name, english.Count(len(p.Items), "instance")), nil
	}
}
