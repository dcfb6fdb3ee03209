package deploy

import (
	"context"
	"fmt"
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
			"Without names: all services.\n\n" +
			"Example:\n  instar service rebalance\n  instar service rebalance shop -yes -wait",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "plan", Usage: "only show the moves"},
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
	plan, err := api.PlanRebalance(c.Context, services...)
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
		Left: func(ctx context.Context) (string, error) {
			left, err := leftOf(ctx, api, plan.Moves)
			if err != nil || left == 0 {
				return "", err
			}
			return fmt.Sprintf("%d of %s moved", len(plan.Moves)-left, moves), nil
		},
	}.Follow(u.UI, c, a)
}

func (u commands) printRebalance(plan *core.Rebalance) error {
	switch {
	case len(plan.Moves) == 0 && len(plan.Skipped) > 0:
		u.Say("nothing to move now\n")
	case len(plan.Moves) == 0:
		u.Say("nothing to move: the instances are balanced\n")
	default:
		t := table.New("SERVICE", "INSTANCE", "FROM", "TO")
		for _, m := range plan.Moves {
			t.Row(m.Service, m.Instance, m.From, m.To)
		}
		if err := t.Write(u.Out, u.Style); err != nil {
			return err
		}
	}
	for _, m := range plan.Moves {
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
