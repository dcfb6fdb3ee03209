package deploy

import (
	"context"
	"fmt"
	"slices"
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

func (u commands) rebalanceCommand() *cli.Command {
	return &cli.Command{
		Name: "rebalance", Usage: "move instances to nodes with more free capacity", ArgsUsage: "[SERVICE…]",
		Description: "Shows the moves, and asks for confirmation. A new instance serves on the other node before the " +
			"old one stops.\n" +
			"Without names: all services.\n" +
			"With -volumes, the command then moves services with their volumes, one at a time, and waits for each.\n\n" +
			"Example:\n  instar service rebalance\n  instar service rebalance shop -yes -wait",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "plan", Usage: "only show the moves"},
			&cli.BoolFlag{Name: "volumes", Usage: "also move volumes; each of these services pauses"},
			ui.YesFlag(),
			&cli.BoolFlag{Name: "wait", Usage: "wait until all instances have moved"},
			&cli.DurationFlag{Name: "timeout", Usage: "with -wait: how long to wait (exit code 3)", Value: 30 * time.Minute},
			ui.ReasonFlag(),
		},
		Action: connect.Action(u.rebalance),
	}
}

func (u commands) rebalance(c *cli.Context, api *client.Client) error {
	services := c.Args().Slice()
	makePlan := api.PlanRebalance
	if c.Bool("volumes") {
		makePlan = api.PlanRebalanceWithVolumes
	}
	plan, err := makePlan(c.Context, services...)
	if err != nil {
		return err
	}
	if c.Bool("plan") {
		return u.Show(c, plan, func() error { return u.printRebalance(&plan) })
	}
	if !ui.ForPrograms(c) {
		if err := u.printRebalance(&plan); err != nil {
			return err
		}
	}
	if len(plan.Volumes) > 0 {
		return u.rebalanceWithVolumes(c, api, &plan)
	}
	if len(plan.Moves) == 0 {
		return u.Show(c, core.Applied{}, func() error { return nil })
	}
	if err := u.Confirm(c, fmt.Sprintf("Move %s?", english.Count(len(plan.Moves), "instance"))); err != nil {
		return err
	}
	a, err := api.Rebalance(c.Context, connect.Write(c), services...)
	if err != nil {
		return err
	}
	moves := english.Count(len(plan.Moves), "instance")
	return follow.Work{
		Begun: "moving " + moves + ", a few of each service at a time", Shows: "instar instance list", Done: "moved " + moves,
		Left: progressOfMoves(api, plan.Moves),
	}.Follow(u.UI, c, a)
}

func progressOfMoves(api *client.Client, moves []core.Move) follow.Progress {
	return func(ctx context.Context) (string, error) {
		left, err := leftOf(ctx, api, moves)
		if err != nil || left == 0 {
			return "", err
		}
		return fmt.Sprintf("%d of %s moved", len(moves)-left, english.Count(len(moves), "instance")), nil
	}
}

// rebalanceWithVolumes moves the instances of a plan, which may make room, and then one service with volumes after the
// other. It ends at the first failure.
func (u commands) rebalanceWithVolumes(c *cli.Context, api *client.Client, plan *core.Rebalance) error {
	first := plan.Volumes[0]
	if _, err := api.PlanVolumeMove(c.Context, first.Service, first.To); core.CodeOf(err) == core.CodeDenied {
		return err // before anything has moved
	}
	count := english.Count(len(plan.Moves)+len(plan.Volumes), "instance")
	if err := u.Confirm(c, "Move "+count+"? Each service with volumes pauses for its last changes."); err != nil {
		return err
	}
	if len(plan.Moves) > 0 {
		if _, err := api.Rebalance(c.Context, connect.Write(c), c.Args().Slice()...); err != nil {
			return err
		}
		if err := follow.Until(u.UI, c, progressOfMoves(api, plan.Moves)); err != nil {
			return err
		}
	}
	for _, m := range plan.Volumes {
		if _, err := u.moveAndWait(c, api, m.Service, m.To); err != nil {
			return err
		}
	}
	return u.Done(c, plan, "moved %s", count)
}

func (u commands) printRebalance(plan *core.Rebalance) error {
	all := slices.Concat(plan.Moves, plan.Volumes)
	switch {
	case len(all) == 0 && len(plan.Skipped) > 0:
		u.Say("nothing to move now\n")
	case len(all) == 0:
		u.Say("nothing to move: the instances are balanced\n")
	default:
		t := table.New("SERVICE", "INSTANCE", "FROM", "TO")
		for _, m := range plan.Moves {
			t.Row(m.Service, m.Instance, m.From, m.To)
		}
		for _, m := range plan.Volumes {
			t.Row(m.Service, m.Instance+" with its volumes", m.From, m.To)
		}
		if err := t.Write(u.Out, u.Style); err != nil {
			return err
		}
	}
	for _, m := range all {
		if m.Violation != "" {
			u.Say("%s violates a constraint: %s\n", m.Instance, table.Clean(m.Violation))
		}
	}
	for _, s := range plan.Skipped {
		u.Say("%s service %s is not moved: %s\n", u.Style.Warn("!"), s.Service, table.Clean(s.Reason))
	}
	return nil
}

// leftOf counts the moves whose old instance still exists.
func leftOf(ctx context.Context, api *client.Client, moves []core.Move) (int, error) {
	items, err := connect.All(ctx, api.Instances, client.List{})
	if err != nil {
		return 0, err
	}
	there := make(map[string]bool, len(items))
	for i := range items {
		there[items[i].Instance.ID] = true
	}
	left := 0
	for _, m := range moves {
		if there[m.Instance] {
			left++
		}
	}
	return left, nil
}
