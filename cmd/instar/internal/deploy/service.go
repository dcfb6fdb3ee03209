package deploy

import (
	"context"
	"fmt"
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
		Name: "service", Usage: "services: list, show, history, diff, scale, restart, retire, rebalance, delete",
		Subcommands: []*cli.Command{
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list services with their state",
				Description: "Example:\n  instar service list -o json", Action: connect.NoArgument(u.serviceList),
			},
			{
				Name: "show", Usage: "show a service with its problems and instances", ArgsUsage: "SERVICE",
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
				Flags: append(follow.WaitFlags("all of them serve, and the others have stopped"), reason,
					&cli.DurationFlag{
						Name: "for", Usage: "for a service that scales automatically: how long it keeps this number, for example 2h",
					}),
				Action: connect.Action(u.serviceScale),
			},
			{
				Name: "delete", Usage: "delete services", ArgsUsage: "SERVICE…",
				Description: "Removes its routes first, then stops its instances. The audit log keeps its history. An " +
					"apply of a service with the same name waits until the deletion is complete.\n\n" +
					"Example:\n  instar service delete shop -wait\n  instar service delete -project shop -wait",
				Flags: append(follow.WaitFlags("nothing is left of it"), reason, ui.YesFlag(),
					&cli.StringFlag{Name: "project", Usage: "delete all services of the project `NAME`"}),
				Action: u.deleteServices,
			},
			u.restartCommand(reason),
			{
				Name: "retire", Usage: "stop the warm revision before its time", ArgsUsage: "SERVICE",
				Description: "After a deploy, the old revision runs without requests for keep_previous, and keeps its " +
					"secrets, volumes, routes and calls.\nThis ends it, and the warm revisions of its environment that call " +
					"it. A rollback then starts new instances.\n\nExample:\n  instar service retire shop -wait",
				Flags:  append(follow.WaitFlags("its instances have stopped"), reason),
				Action: connect.OneArgument("service", u.serviceRetire),
			},
			u.maintenanceCommand(reason),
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
	if len(items) == 0 {
		u.Say("no services; declare one with: instar apply FILE\n")
		return nil
	}

	t := table.New("SERVICE", "REVISION", "HEALTHY", "SCALES", "ROLLOUT", "WARM FOR A ROLLBACK", "ROUTES")
	for i := range items {
		v := &items[i]
		healthy := fmt.Sprintf("%d/%d", v.Healthy, v.Service.Count)
		if v.Healthy < v.Service.Count {
			healthy = u.Style.Warn(healthy)
		}

		var routes []string
		if v.Service.Maintenance {
			routes = append(routes, u.Style.Warn("in maintenance"))
		}
		for _, r := range v.Routes {
			routes = append(routes, ui.RouteAddress(r.Host, r.Listen, r.Path))
		}

		t.Row(v.Service.Name, table.Number(v.Service.Active), healthy, u.scales(v.Scaling), u.newestRollout(v),
			warmText(v), table.List(routes))
	}

	t.DropIfEmpty("SCALES", "WARM FOR A ROLLBACK")
	return t.Write(u.Out, u.Style)
}

func (u commands) newestRollout(v *core.ServiceView) string {
	switch {
	case v.Service.Deleting:
		return u.Style.Warn("deleting")
	case v.Rollout == nil:
		return ""
	case v.Healthy == 0 && v.Service.Count > 0 && v.Rollout.Rollout.Phase.Good():
		return rolloutState(u.Style, &v.Rollout.Rollout) + ", " + u.Style.Bad("now down")
	}
	return rolloutState(u.Style, &v.Rollout.Rollout)
}

// rolloutState names a rollout with its phase. Beside the revision that serves, "retiring" would seem to be about that.
func rolloutState(style table.Style, r *core.Rollout) string {
	if r.Phase == core.RolloutRetiring {
		return r.ID() + " " + style.Good("done")
	}
	return r.ID() + " " + phaseWithResult(style, r)
}

// warmText names the warm revision. If that is smaller than the one that serves, a rollback takes longer.
func warmText(v *core.ServiceView) string {
	if v.Service.Previous == 0 {
		return ""
	}

	text := fmt.Sprintf("revision %d until %s", v.Service.Previous, table.Clock(v.Service.KeepUntil))
	isRetiring := v.Rollout != nil && v.Rollout.Rollout.Phase == core.RolloutRetiring
	if isRetiring && v.Rollout.Progress.Warm < v.Service.Count {
		text += fmt.Sprintf(", only %d of %d instances", v.Rollout.Progress.Warm, v.Service.Count)
	}
	return text
}

func (u commands) serviceShow(c *cli.Context, api *client.Client, name string) error {
	v, err := api.Service(c.Context, name, c.Uint64("at"))
	if client.IsEnsemble(err) && c.Uint64("at") == 0 {
		return u.ensembleShow(c, api, name)
	}
	if err != nil {
		return err
	}
	var risks []core.Risk
	if c.Uint64("at") == 0 {
		risks, err = problemsOf(c.Context, api, name)
		if err != nil {
			return err
		}
	}
	if c.Bool("check") {
		return u.check(c, risks)
	}
	return u.Show(c, serviceStatus{v, risks}, func() error { return u.serviceDetail(c, api, &v, risks) })
}

// serviceStatus is a service with the problems that affect it.
type serviceStatus struct {
	core.ServiceView
	Risks []core.Risk `json:"risks,omitempty"`
}

func (u commands) serviceDetail(c *cli.Context, api *client.Client, v *core.ServiceView, risks []core.Risk) error {
	u.PrintRisksInFull(risks)
	u.printWaiting([]core.ServiceView{*v})
	if len(risks) > 0 {
		u.Say("\n")
	}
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
	before, _ := api.Service(c.Context, name, 0) // the next request reports the same error, with a better hint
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

	services := connect.Services(c.Context, api, name)
	scaled := func(service string) follow.Progress { return follow.Scaled(api, service, before.Service.Count, count) }
	return follow.Work{
		Begun: done, Shows: "instar service show " + name, Left: follow.Each(services, scaled),
		Done: fmt.Sprintf("service %s: %d of %[2]d healthy", name, count*len(services)),
	}.FollowApplied(u.UI, c, a)
}

func (u commands) serviceDelete(c *cli.Context, api *client.Client, name string) error {
	if err := u.Confirm(c, fmt.Sprintf("Delete service %q, its routes and its instances?", name)); err != nil {
		return err
	}
	a, err := api.DeleteService(c.Context, connect.Write(c), name)
	if err != nil {
		return err
	}
	return follow.Work{
		Begun: "service " + name + " is being deleted", Shows: "instar service list", Left: follow.Deleted(api, name),
		Done: "service " + name + " is deleted",
	}.FollowApplied(u.UI, c, a)
}

func (u commands) serviceRetire(c *cli.Context, api *client.Client, name string) error {
	a, err := api.Retire(c.Context, connect.Write(c), name)
	if err != nil {
		return err
	}
	v, err := api.Service(c.Context, name, 0)
	if err != nil {
		return err
	}
	return follow.Work{
		Begun: "the warm revision of service " + name + " is stopping", Shows: "instar instance list " + name,
		Done: fmt.Sprintf("service %s: only revision %d runs", name, v.Service.Active),
		Left: func(ctx context.Context) (string, error) {
			old, err := follow.Instances(ctx, api, name, func(i *core.Instance) bool {
				return i.Revision != v.Service.Active && i.Revision <= v.Service.Revisions
			})
			if err != nil || len(old) == 0 {
				return "", err
			}
			return fmt.Sprintf("service %s: %s of old revisions left", name, english.Count(len(old), "instance")), nil
		},
	}.FollowApplied(u.UI, c, a)
}
