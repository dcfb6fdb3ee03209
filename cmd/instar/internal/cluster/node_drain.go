package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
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

func (u commands) nodeDrainCommand() *cli.Command {
	return &cli.Command{
		Name: "drain", Usage: "move the instances of a node to other nodes", ArgsUsage: "NODE",
		Description: "The node gets no new instances. Each of its instances serves until a replacement on another " +
			"node does.\n" +
			"An instance that cannot move, for example because of its volume, goes on running unless you give -interrupt.\n" +
			"The node stays a member of the cluster, and its proxies keep working.\n\nExample:\n" +
			"  instar node drain n2 -reason \"new disks\" -wait",
		Flags: []cli.Flag{
			ui.ReasonFlag(),
			&cli.BoolFlag{Name: "undo", Usage: "let the node take instances again"},
			&cli.BoolFlag{
				Name:  "interrupt",
				Usage: "stop the instances that cannot move, after the others have left; -undo starts them again",
			},
			&cli.BoolFlag{
				Name:  "wait",
				Usage: "wait until the node is empty, and fail if a volume cannot move; with -undo: until its services serve",
			},
			&cli.DurationFlag{Name: "timeout", Usage: "with -wait: how long to wait (exit code 3)", Value: 30 * time.Minute},
		},
		Action: connect.OneArgument("node", u.nodeDrain),
	}
}

func (u commands) nodeDrain(c *cli.Context, api *client.Client, node string) error {
	if c.Bool("undo") && c.Bool("interrupt") {
		return ui.Usage("-undo ends the drain, so -interrupt does not go with it")
	}
	if c.Bool("undo") {
		return u.undrain(c, api, node)
	}

	before, err := connect.All(c.Context, api.Services, client.List{})
	if err != nil {
		return err
	}
	if err := follow.ServedInFull(before).Check(before); err != nil && c.Bool("interrupt") {
		u.SayErr("%s already before this drain, %v\n", u.Style.Warn("!"), err)
	}

	drain := api.DrainNode
	if c.Bool("interrupt") {
		drain = api.InterruptNode
	}
	a, err := drain(c.Context, connect.Write(c), node)
	if err != nil {
		return err
	}
	if !c.Bool("wait") {
		return u.Show(c, a, func() error { return u.drainBegun(c, api, node) })
	}
	return u.drainWait(c, api, node, follow.ServedNow(before))
}

func (u commands) drainBegun(c *cli.Context, api *client.Client, node string) error {
	v, err := api.Drain(c.Context, node)
	if err != nil {
		return err
	}
	u.Say("%s\n", drainText(&v))
	if !v.Done {
		u.Say("%s this has only begun; follow it with: instar node drain %s -wait\n", u.Style.Warn("!"), node)
	}
	return nil
}

// drainWait waits until the node is empty and its services serve elsewhere, and prints the progress.
func (u commands) drainWait(c *cli.Context, api *client.Client, node string, served follow.Served) error {
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	tick := time.NewTicker(follow.Redraw)
	defer tick.Stop()
	last, moved := "", follow.Served{}
	for {
		v, err := api.Drain(ctx, node)
		for _, l := range v.Left {
			moved[l.Service] = served[l.Service]
		}
		for _, vol := range v.Volumes {
			delete(moved, vol.Service)
		}
		if v.Drain != nil && v.Drain.Interrupt { // some of them stay stopped
			clear(moved)
		}

		switch {
		case err == nil && v.Done:
			// The replacement of an instance that must run once starts only now.
			if err := u.awaitServed(ctx, c, api, moved); err != nil {
				return err
			}
			return u.Show(c, v, func() error { u.Say("%s\n", drainText(&v)); return nil })
		case err == nil && v.Drain == nil:
			return ui.Failed("node %s is not being drained: the drain was cancelled", node).
				WithHint("`instar node drain %s` starts it again", node)
		case err == nil && hasOnlyVolumes(&v) && !v.Drain.Interrupt:
			return ui.Failed("%s", drainText(&v)).
				WithHint("remove the cause, and the drain moves the data. If the node comes back with its disks: "+
					"instar node drain %s -interrupt -wait", node)
		case err == nil:
			if text := drainText(&v); text != last && !ui.ForPrograms(c) {
				u.Say("%s\n", text)
				last = text
			}
		case !core.Retryable(err) && ctx.Err() == nil:
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			message := "stopped waiting; the drain continues"
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				message = fmt.Sprintf("not empty after %s; the drain continues", c.Duration("timeout"))
			}
			return ui.StoppedWaiting("%s", message).WithHint("instar node drain %s -wait", node)
		}
	}
}

// hasOnlyVolumes reports whether all that is left on a node are volumes that do not move.
func hasOnlyVolumes(v *core.DrainView) bool { return len(v.Left) == 0 && len(v.Volumes) > 0 }

// drainText is one line such as "node n2: 3 instances left: shop 2 (1 stopping), hello 1".
func drainText(v *core.DrainView) string {
	var data []string
	for _, vol := range v.Volumes {
		data = append(data, fmt.Sprintf("volume %s (%s)", core.VolumeID(vol.Service, vol.Name), vol.Reason))
	}
	data = append(data, v.Keeps...)

	rest := "node " + v.Node + " is empty"
	if len(data) > 0 {
		rest = "node " + v.Node + " has no instances, and keeps " + table.Clean(english.And(data))
	}
	if len(v.Addresses) > 0 {
		return rest + ", but no other node has taken the address " + english.And(v.Addresses) + " yet"
	}
	if v.Done || hasOnlyVolumes(v) {
		return rest
	}

	all, parts := 0, make([]string, 0, len(v.Left))
	for _, l := range v.Left {
		all += l.Instances
		part := fmt.Sprintf("%s %d", l.Service, l.Instances)
		var notes []string
		if l.Ending > 0 {
			notes = append(notes, fmt.Sprintf("%d stopping", l.Ending))
		}
		switch {
		case l.Pinned != "" && v.Drain != nil && v.Drain.Interrupt:
			notes = append(notes, "cannot move, and stops after the others")
		case l.Pinned != "":
			notes = append(notes, "cannot move, as "+table.Clean(l.Pinned)+"; -interrupt stops it")
		}
		if l.Waiting != "" {
			notes = append(notes, table.Clean(l.Waiting))
		}
		if len(notes) > 0 {
			part += " (" + strings.Join(notes, "; ") + ")"
		}
		parts = append(parts, part)
	}
	return fmt.Sprintf("node %s: %s left: %s", v.Node, english.Count(all, "instance"), strings.Join(parts, ", "))
}
