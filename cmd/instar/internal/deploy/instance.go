package deploy

import (
	"cmp"
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) instanceCommand() *cli.Command {
	return &cli.Command{Name: "instance", Usage: "instances: list, show, replace", Subcommands: []*cli.Command{
		{
			Name: "list", Aliases: []string{"ls"}, Usage: "list the instances of one or all services", ArgsUsage: "[SERVICE]",
			Description: "Example:\n  instar instance list shop -revision 2",
			Flags: []cli.Flag{
				&cli.StringFlag{Name: "node", Usage: "only on this `NODE`"},
				&cli.IntFlag{Name: "revision", Usage: "only of this `REVISION`"},
			}, Action: connect.Action(u.instanceList),
		},
		{
			Name: "show", Usage: "show an instance", ArgsUsage: "INSTANCE",
			Description: "Example:\n  instar instance show shop-7f3k2m",
			Flags:       []cli.Flag{atFlag()}, Action: connect.OneArgument("instance", u.instanceShow),
		},
		{
			Name: "replace", Usage: "replace an instance with a new one of the same revision", ArgsUsage: "INSTANCE",
			Description: "The old instance serves until the new one does.\n\nExample:\n" +
				"  instar instance replace shop-7f3k2m -wait",
			Flags:  append(follow.WaitFlags("the old instance has stopped, and the new one serves"), ui.ReasonFlag()),
			Action: connect.OneArgument("instance", u.instanceReplace),
		},
	}}
}

func (u commands) instanceList(c *cli.Context, api *client.Client) error {
	if c.NArg() > 1 {
		return ui.Usage("expected at most one service")
	}
	items, err := connect.All(c.Context, api.InstancesWithUnknown, client.List{
		Service: c.Args().First(), Node: c.String("node"), Revision: c.Int("revision"),
	})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error { return u.PrintInstances(items) })
}

func (u commands) instanceShow(c *cli.Context, api *client.Client, id string) error {
	v, err := api.Instance(c.Context, id, c.Uint64("at"))
	if err != nil {
		return err
	}
	return u.Show(c, v, func() error { return u.PrintYAML(v) })
}

func (u commands) instanceReplace(c *cli.Context, api *client.Client, id string) error {
	old, readErr := api.Instance(c.Context, id, 0)
	a, err := api.ReplaceInstance(c.Context, connect.Write(c), id)
	if err := cmp.Or(err, readErr); err != nil {
		return err
	}
	service := old.Instance.Service
	return follow.Work{
		Begun: "replacing instance " + id, Shows: "instar instance list " + service,
		Left: replaced(api, service, []string{id}), Done: "instance " + id + " is replaced",
	}.FollowApplied(u.UI, c, a)
}

func (u commands) restartCommand(reason cli.Flag) *cli.Command {
	return &cli.Command{
		Name: "restart", Usage: "replace all instances with new ones of the same revision", ArgsUsage: "SERVICE",
		Description: "Replaces a few at a time. A new instance serves before an old one stops. Only a service that " +
			"must run once\n" +
			"stops first; requests wait until the new instance serves.\n\nExample:\n  instar service restart shop -wait",
		Flags:  append(follow.WaitFlags("all instances are replaced"), reason),
		Action: connect.OneArgument("service", u.serviceRestart),
	}
}

func (u commands) serviceRestart(c *cli.Context, api *client.Client, name string) error {
	views, err := connect.Named(c.Context, api, name)
	if err != nil {
		return err
	}

	var pieces []follow.Progress
	count := 0
	for _, v := range views {
		old, err := follow.Instances(c.Context, api, v.Service.Name, func(i *core.Instance) bool {
			return i.Revision == v.Service.Active && i.Desired == core.DesiredRun && !i.Waits
		})
		if err != nil {
			return err
		}
		pieces, count = append(pieces, replaced(api, v.Service.Name, old)), count+len(old)
	}

	a, err := api.Restart(c.Context, connect.Write(c), name)
	if err != nil {
		return err
	}
	return follow.Work{
		Begun: fmt.Sprintf("service %s: replacing %s", name, english.Count(count, "instance")),
		Shows: "instar instance list " + name, Left: follow.All(pieces...),
		Done: "service " + name + ": all instances are replaced",
	}.FollowApplied(u.UI, c, a)
}

// replaced is done when some instances have stopped, and their service serves. One that must run once starts its new
// instance only after the old one.
func replaced(api *client.Client, service string, old []string) follow.Progress {
	isOld := map[string]bool{}
	for _, id := range old {
		isOld[id] = true
	}
	stopped := func(ctx context.Context) (string, error) {
		left, err := follow.Instances(ctx, api, service, func(i *core.Instance) bool { return isOld[i.ID] })
		if err != nil || len(left) == 0 {
			return "", err
		}
		v, err := api.Service(ctx, service, 0)
		return fmt.Sprintf("service %s: %d of %d replaced", service, len(old)-len(left), len(old)) + follow.Trouble(&v), err
	}
	return follow.All(stopped, follow.Serves(api, service))
}
