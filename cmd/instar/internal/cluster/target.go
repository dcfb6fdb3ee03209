package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) targetCommand() *cli.Command {
	return &cli.Command{
		Name: "target", Usage: "the backends of drivers: list, resume, give-up, accept",
		Subcommands: []*cli.Command{
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list targets, and whether instar can control them",
				Description: "A shared target is listed with the node that manages it.\n\nExample:\n  instar target list",
				Action:      connect.NoArgument(u.targetList),
			},
			{
				Name: "resume", Usage: "let a restored cluster change shared targets", ArgsUsage: "[TARGET...]",
				Description: "A restore pauses them, because it may be a trial. Resume them only when the original\n" +
					"cluster is gone. Without an argument, all are resumed.\n\nExample:\n  instar target resume -wait",
				Flags:  append(follow.WaitFlags("the recovery has ended"), ui.YesFlag(), ui.ReasonFlag()),
				Action: connect.Action(u.targetResume),
			},
			{
				Name: "give-up", Usage: "stop waiting for a target that cannot be controlled", ArgsUsage: "TARGET",
				Description: "Instances end, even if a traffic target still sends to them. Those of a compute\n" +
					"target count as gone. A target is used again when it is healthy.\n\n" +
					"Example:\n  instar target give-up traffic/haproxy/local -node n3",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "node", Usage: "the `NODE` of a target that is not shared"},
					ui.YesFlag(), ui.ReasonFlag(),
				},
				Action: connect.OneArgument("target", u.targetGiveUp),
			},
			{
				Name: "accept", Usage: "move a shared target to another backend", ArgsUsage: "TARGET",
				Description: "Instances that the new backend lacks are replaced. What the old one has is not removed.\n\n" +
					"Example:\n  instar target accept compute/ec2/main -node n1",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "node", Usage: "a `NODE` that is configured with the new backend"},
					ui.YesFlag(), ui.ReasonFlag(),
				},
				Action: connect.OneArgument("target", u.targetAccept),
			},
		},
	}
}

func (u commands) targetList(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.Targets, client.List{})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error {
		t := table.New("TARGET", "NODE", "BACKEND", "STATE")
		for _, v := range items {
			backend, state := "", cmp.Or(v.Uncontrolled, "healthy")
			if !v.Backend.IsZero() {
				backend = v.Backend.String()
			}
			if v.GivenUp {
				state = "given up: " + state
			}

			t.Row(v.ID, v.Node, table.Clean(backend), table.Clean(state))
			for _, node := range slices.Sorted(maps.Keys(v.Others)) {
				t.Row(v.ID, node, table.Clean(v.Others[node].String()), "not used: another backend")
			}
		}
		return t.Write(u.Out, u.Style)
	})
}

// findTargets returns the targets with the ids, or all.
func findTargets(ctx context.Context, api *client.Client, ids ...string) ([]core.TargetView, error) {
	all, err := connect.All(ctx, api.Targets, client.List{})
	if err != nil || len(ids) == 0 {
		return all, err
	}

	var found []core.TargetView
	for _, id := range ids {
		at := slices.IndexFunc(all, func(v core.TargetView) bool { return v.ID == id })
		if at < 0 {
			return nil, core.Errorf(core.CodeNotFound, "no target named %q (example: compute/ec2/main)", id).
				WithHint("`instar target list` lists the targets")
		}
		found = append(found, all[at])
	}
	return found, nil
}

func (u commands) targetResume(c *cli.Context, api *client.Client) error {
	found, err := findTargets(c.Context, api, c.Args().Slice()...)
	if err != nil {
		return err
	}
	var ids []string
	for _, v := range found {
		if v.Paused && (!v.GivenUp || c.NArg() > 0) {
			ids = append(ids, v.ID)
		}
	}
	if len(ids) == 0 {
		return u.Done(c, core.Receipt{}, "nothing to resume")
	}

	if err := u.printFindings(c, api, ids); err != nil {
		return err
	}
	names := strings.Join(ids, ", ")
	if err := u.Confirm(c, "Is the original cluster gone, so that this one may change "+names+"?"); err != nil {
		return err
	}

	var receipt core.Receipt
	err = follow.Until(u.UI, c, func(ctx context.Context) (_ string, err error) {
		receipt, err = api.ResumeTargets(ctx, connect.Write(c), core.ResumeTargetsRequest{Targets: ids})
		if core.Retryable(err) { // a target has not been listed yet
			return "not resumed: " + err.Error(), nil
		}
		return "", err
	})
	if err != nil {
		return err
	}
	return follow.Work{
		Begun: "this cluster manages " + names + " now", Shows: "instar status", Left: follow.Recovery(api),
		Done: "the recovery has ended",
	}.Follow(u.UI, c, receipt)
}

// printFindings shows what some paused targets have, compared with the restored state.
func (u commands) printFindings(c *cli.Context, api *client.Client, ids []string) error {
	view, err := api.Recovery(c.Context)
	if core.IsNotFound(err) || ui.ForPrograms(c) {
		return nil
	}
	if err != nil {
		return err
	}

	found := slices.DeleteFunc(view.Findings, func(f core.Finding) bool {
		return !slices.Contains(ids, core.LeaseID(core.DriverCompute, f.Driver, f.Target))
	})
	if len(found) == 0 {
		return nil
	}

	u.Say("missing instances will be replaced. Unknown ones keep running, unless their service must run once\n")
	t := table.New("CLASS", "INSTANCE", "SERVICE", "DETAIL")
	for _, f := range found {
		t.Row(string(f.Class), f.Instance, f.Service, table.Clean(f.Detail))
	}
	return t.Write(u.Out, u.Style)
}

func (u commands) targetGiveUp(c *cli.Context, api *client.Client, id string) error {
	found, err := findTargets(c.Context, api, id)
	if err != nil {
		return err
	}

	effect := "If it still forwards, its requests will fail"
	if strings.HasPrefix(id, string(core.DriverCompute)) {
		effect = "Its instances count as gone, and may then run twice"
	}
	if services := found[0].Services; len(services) > 0 {
		effect += " (" + english.Some(services, 5) + ")"
	}
	if err := u.Confirm(c, effect+". Give up "+id+"?"); err != nil {
		return err
	}

	receipt, err := api.GiveUpTarget(c.Context, connect.Write(c), core.TargetRequest{Target: id, Node: c.String("node")})
	if err != nil {
		return err
	}
	return u.Done(c, receipt, "target %s is given up, until instar can control it again", id)
}

func (u commands) targetAccept(c *cli.Context, api *client.Client, id string) error {
	node := c.String("node")
	if node == "" {
		return ui.Usage("-node must name a node that is configured with the new backend")
	}
	found, err := findTargets(c.Context, api, id)
	if err != nil {
		return err
	}

	if next, differs := found[0].Others[node]; differs {
		question := fmt.Sprintf("What is only in %s keeps running without instar. Use %s instead?", found[0].Backend, next)
		if err := u.Confirm(c, table.Clean(question)); err != nil {
			return err
		}
	}

	receipt, err := api.AcceptTarget(c.Context, connect.Write(c), core.TargetRequest{Target: id, Node: node})
	if err != nil {
		return err
	}
	return u.Done(c, receipt, "target %s has the backend that %s reaches", id, node)
}
