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

func (u commands) volumeMoveCommand() *cli.Command {
	return &cli.Command{
		Name: "move", Usage: "move the volumes of a service to another node", ArgsUsage: "SERVICE",
		Description: "The data is copied while the service runs. Then its instance stops, the rest is copied, and the " +
			"next instance starts on the other node. Requests wait meanwhile. If the move fails, the volumes stay where " +
			"they are. Both nodes need rsync. The command waits until the service runs again; the move goes on without it.\n" +
			"Both nodes compare the contents before the switch. Services that share volumes move together.\n\n" +
			"Examples:\n  instar volume move db -to n2\n  instar volume move db -cancel",
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "to", Usage: "the `NODE` that gets the volumes"},
			&cli.BoolFlag{Name: "plan", Usage: "only check whether the move can begin"},
			&cli.BoolFlag{Name: "cancel", Usage: "end the move that is in progress"},
			ui.YesFlag(),
		}, dataFlags()...),
		Action: connect.OneArgument("service", u.volumeMove),
	}
}

func (u commands) volumeMove(c *cli.Context, api *client.Client, service string) error {
	to := c.String("to")
	switch {
	case c.Bool("cancel") == (to != ""), c.Bool("cancel") && c.Bool("plan"):
		return ui.Usage("give either -to NODE or -cancel").WithHint("instar volume move %s -to NODE", service)
	case c.Bool("cancel"):
		a, err := api.CancelVolumeMove(c.Context, connect.Write(c), service)
		if err != nil {
			return err
		}
		return follow.Applied(u.UI, c, api, a, "the move is cancelled; the volumes of "+service+" stay where they are", nil)
	}
	plan, err := api.PlanVolumeMove(c.Context, service, to)
	if err != nil {
		return err
	}
	if c.Bool("plan") {
		return u.Show(c, plan, func() error { u.Say("would move %s\n", describeMove(&plan)); return nil })
	}
	if err := u.Confirm(c, "Move "+describeMove(&plan)+"? Requests wait for the last changes."); err != nil {
		return err
	}
	move, err := u.moveAndWait(c, api, service, to)
	if err != nil {
		return err
	}
	return u.Show(c, move, func() error { return nil })
}

// describeMove says what moves where: "db/data (1 GiB) from n1 to n2".
func describeMove(m *core.VolumeMove) string {
	ids := make([]string, len(m.Volumes))
	for i, v := range m.Volumes {
		ids[i] = v.ID()
	}
	what := english.And(ids)
	if m.Progress.Total > 0 {
		what += " (" + table.Size(m.Progress.Total) + ")"
	}
	if len(m.With) > 0 {
		what += " with the services " + english.And(m.Services())
	}
	return fmt.Sprintf("%s from %s to %s", what, m.From, m.To)
}

// moveAndWait moves the volumes of a service, and says when it runs on the target.
func (u commands) moveAndWait(c *cli.Context, api *client.Client, service, to string) (core.VolumeMove, error) {
	move, err := api.MoveVolumes(c.Context, connect.Write(c), service, to)
	if err == nil {
		err = follow.Until(u.UI, c, func(ctx context.Context) (string, error) { return leftOfMove(ctx, api, &move) })
	}
	if err == nil && !ui.ForPrograms(c) {
		u.sayMoveComparison(&move)
		u.SayDone("moved %s%s\n", describeMove(&move), movePauseText(&move))
	}
	return move, err
}

// leftOfMove reads a move again, and says what it waits for; empty: the service runs on the target.
func leftOfMove(ctx context.Context, api *client.Client, move *core.VolumeMove) (string, error) {
	now, err := api.VolumeMove(ctx, move.Service)
	if err != nil {
		return "", err
	}
	if now.Name != move.Name && now.Failover != nil {
		return "", fmt.Errorf("the move has ended, and a failover from %s has begun since", now.From)
	}
	if now.Name != move.Name {
		return "", fmt.Errorf("the move has ended, and one from %s to %s has begun since", now.From, now.To)
	}
	*move = now
	if now.State == core.VolumeReady {
		if view, err := api.Service(ctx, now.Service, 0); err == nil && view.Membership != nil && view.Waiting != "" {
			return now.Service + " waits for " + table.Clean(view.Waiting), nil
		}
	}
	switch {
	case now.State == core.VolumeFailed:
		return "", fmt.Errorf("the volumes of %s stay on node %s: %s", now.Service, now.From, now.Failure)
	case now.IsActive():
		return "data of " + now.Service + ": " + moveText(&now), nil
	case !now.IsResuming():
		return "", nil
	}
	for _, service := range now.Services() {
		view, err := api.Service(ctx, service, 0)
		if err != nil && !core.IsNotFound(err) {
			return "", err
		}
		if b := view.Service.Backoff; b != nil && b.Failures > 1 {
			hint := fmt.Sprintf("correct that, or move them back: instar volume move %s -to %s", now.Service, now.From)
			if now.Failover != nil {
				hint = "correct that; other data is in `instar volume snapshot list " + service + "`, or in a backup"
			}
			return "", core.Errorf(core.CodeConflict, "the volumes are on node %s, but service %s does not start there: %s",
				now.To, service, b.Reason).WithHint("%s", hint)
		}
	}
	return "starting " + english.And(now.Services()) + " on " + now.To, nil
}

// moveText describes a move in its current state.
func moveText(m *core.VolumeMove) string {
	if m.Failover != nil {
		return failoverText(m)
	}
	switch m.State {
	case core.VolumeWaiting:
		if m.Awaits != "" {
			return "the move to " + m.To + " waits for the end of " + m.Awaits
		}
		if m.Progress.Compared > 0 {
			return table.Size(m.Progress.Compared) + " compared with the data on " + m.To
		}
		if m.Progress.Total == 0 {
			return "the data is copied to " + m.To
		}
		return fmt.Sprintf("%s of %s copied to %s", table.Size(m.Progress.Copied), table.Size(m.Progress.Total), m.To)
	case core.VolumeReady:
		return "the next instance is prepared on " + m.To + ", and the old one stops"
	case core.VolumeSending:
		return "the last changes are copied to " + m.To
	case core.VolumeMoved:
		return fmt.Sprintf("moved from %s to %s %s%s", m.From, m.To, table.Ago(m.Ended), movePauseText(m))
	}
	return fmt.Sprintf("its move to %s failed %s: %s", m.To, table.Ago(m.Ended), table.Clean(m.Failure))
}

func movePauseText(m *core.VolumeMove) string {
	if m.Pause() == 0 {
		return ""
	}
	return ", with a pause of " + m.Pause().Round(10*time.Millisecond).String()
}
