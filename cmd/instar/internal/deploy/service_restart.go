package deploy

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) restartCommand(reason cli.Flag) *cli.Command {
	return &cli.Command{
		Name: "restart", Usage: "replace all instances with new ones of the same revision", ArgsUsage: "SERVICE",
		Description: "Replaces a few at a time. A new instance serves before an old one stops. Only a service that must run once\n" +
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
	if err := follow.Applied(u.UI, c, api, a, fmt.Sprintf("service %s: replacing %s", name, english.Count(len(old), "instance")), nil); err != nil || !c.Bool("wait") {
		return err
	}
	err = follow.Until(u.UI, c, c.Duration("timeout"), func(ctx context.Context) (string, error) {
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
	u.Say("%s service %s: all instances are replaced\n", u.Style.Good("✔"), name)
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
