package deploy

import (
	"context"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) maintenanceCommand(reason cli.Flag) *cli.Command {
	return &cli.Command{
		Name: "maintenance", Usage: "show the maintenance page instead of a service, or end that",
		ArgsUsage: "SERVICE on|off",
		Description: "The http routes of the service answer with 503 and their maintenance page. There is no rollout: " +
			"instances, tcp routes\nand calls from other services continue, and you can deploy meanwhile.\n\n" +
			"Example:\n  instar service maintenance shop on -wait",
		Flags:  append(follow.WaitFlags("the traffic nodes have the change"), reason),
		Action: connect.Action(u.serviceMaintenance),
	}
}

func (u commands) serviceMaintenance(c *cli.Context, api *client.Client) error {
	name, mode := c.Args().First(), c.Args().Get(1)
	if c.NArg() != 2 || mode != "on" && mode != "off" {
		return ui.Usage("expected two arguments: a service, and on or off").WithHint("instar service maintenance shop on")
	}
	a, err := api.SetMaintenance(c.Context, connect.Write(c), name, mode == "on")
	if err != nil {
		return err
	}
	return follow.Work{
		Begun: fmt.Sprintf("service %s: switching the maintenance page %s", name, mode), Shows: "instar route list",
		Done: fmt.Sprintf("service %s: the maintenance page is %s", name, mode),
		Left: func(ctx context.Context) (string, error) {
			routes, err := connect.All(ctx, api.Routes, client.List{})
			return maintenanceLag(routes, name, mode == "on"), err
		},
	}.FollowApplied(u.UI, c, a)
}

// maintenanceLag describes a route of a service that does not have the change yet; empty: all have it.
func maintenanceLag(routes []core.RouteView, service string, on bool) string {
	for _, v := range routes {
		r := &v.Route
		if r.Service != service || r.Removed || !r.Spec.ShowsMaintenance() {
			continue
		}
		if r.Maintenance != on {
			return fmt.Sprintf("route %s is not changed yet", r.Name)
		}
		for _, s := range v.Statuses {
			if s.Generation < r.Generation {
				return strings.TrimSuffix(fmt.Sprintf("node %s has not changed route %s yet: %s", s.Node, r.Name, s.Failure), ": ")
			}
		}
	}
	return ""
}
