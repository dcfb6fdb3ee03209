package deploy

import (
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
			Flags:  append(follow.WaitFlags("the old instance has stopped"), ui.ReasonFlag()),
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
	a, err := api.ReplaceInstance(c.Context, connect.Write(c), id)
	if err != nil {
		return err
	}
	if err := follow.Applied(u.UI, c, api, a, fmt.Sprintf("instance %s will stop when its replacement serves", id),
		nil); err != nil || !c.Bool("wait") {
		return err
	}
	err = follow.Until(u.UI, c, func(ctx context.Context) (string, error) {
		v, err := api.Instance(ctx, id, 0)
		switch {
		case core.IsNotFound(err):
			return "", nil
		case err != nil:
			return "", err
		case v.Instance.Desired != core.DesiredRun:
			return fmt.Sprintf("the replacement serves; instance %s is stopping", id), nil
		}
		return fmt.Sprintf("instance %s serves until its replacement does", id), nil
	})
	if err != nil || ui.ForPrograms(c) {
		return err
	}
	u.SayDone("instance %s is replaced\n", id)
	return nil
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
	old, err := instancesOf(c.Context, api, name)
	if err != nil {
		return err
	}
	a, err := api.Restart(c.Context, connect.Write(c), name)
	if err != nil {
		return err
	}
	if err := follow.Applied(u.UI, c, api, a, fmt.Sprintf("service %s: replacing %s",
		name, english.Count(len(old), "instance")), nil); err != nil || !c.Bool("wait") {
		return err
	}
	err = follow.Until(u.UI, c, func(ctx context.Context) (string, error) {
		v, err := api.Service(ctx, name, 0)
		if err != nil {
			return "", err
		}
		now, err := instancesOf(ctx, api, name)
		if err != nil {
			return "", err
		}
		left := 0
		for id := range now {
			if old[id] {
				left++
			}
		}
		if left == 0 && v.Healthy >= v.Service.Count {
			return "", nil
		}
		return fmt.Sprintf("service %s: %d of %d replaced", name, len(old)-left, len(old)) + firstTrouble(v.Troubles), nil
	})
	if err != nil || ui.ForPrograms(c) {
		return err
	}
	u.SayDone("service %s: all instances are replaced\n", name)
	return nil
}

// instancesOf are the ids of a service's instances.
func instancesOf(ctx context.Context, api *client.Client, service string) (map[string]bool, error) {
	items, err := connect.All(ctx, api.Instances, client.List{Service: service})
	ids := make(map[string]bool, len(items))
	for i := range items {
		ids[items[i].Instance.ID] = true
	}
	return ids, err
}
