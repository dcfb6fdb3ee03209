package deploy

import (
	"cmp"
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
)

func (u commands) volumeFailoverCommand() *cli.Command {
	return &cli.Command{
		Name: "failover", Usage: "start a service from the newest copy of its volumes", ArgsUsage: "SERVICE",
		Description: "For a service whose node or disk is lost. The command first says which writes the copy lacks. With " +
			"failover = \"manual\", make sure that a node which does not answer is off: nothing else stops its instance. " +
			"If the node returns, it keeps its data as a snapshot.\nServices that share volumes fail over together.\n\n" +
			"Examples:\n  instar volume failover db -plan\n  instar volume failover db",
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "to", Usage: "use the copy on this `NODE` instead of the newest one"},
			&cli.BoolFlag{Name: "plan", Usage: "only say what would be lost"},
			&cli.BoolFlag{Name: "cancel", Usage: "end a failover before its switch, and wait for the node instead"},
			ui.YesFlag(),
		}, dataFlags()...),
		Action: connect.OneArgument("service", u.volumeFailover),
	}
}

func (u commands) volumeFailover(c *cli.Context, api *client.Client, service string) error {
	if c.Bool("cancel") {
		return u.cancelFailover(c, api, service)
	}
	plan, err := api.PlanVolumeFailover(c.Context, service, c.String("to"))
	if err != nil {
		return err
	}

	if !ui.ForPrograms(c) {
		u.sayFailover(&plan)
	}
	report := follow.NewDataReport(u.UI, c, api)
	eachCopied(&plan, report.Plan)
	if c.Bool("plan") {
		return u.Show(c, plan, func() error { return nil })
	}

	question := "Fail over?"
	if needsPowerOff(&plan) {
		question = "Node " + plan.From + " is off: fail over?"
	}
	err = u.Confirm(c, question)
	if err != nil {
		return err
	}
	move, err := api.FailOverVolumes(c.Context, connect.Write(c), service, plan.To)
	if err == nil {
		err = follow.Until(u.UI, c, func(ctx context.Context) (string, error) { return leftOfMove(ctx, api, &move) })
	}
	if err != nil {
		return err
	}

	return u.Show(c, move, func() error {
		u.SayDone("failed over %s\n", describeMove(&move))
		report.Services(move.Services()...)
		eachCopied(&move, report.Result)
		return nil
	})
}

// eachCopied calls say for each service whose volumes come from the copy of a failover.
func eachCopied(m *core.VolumeMove, say func(service string, from core.DataPlace)) {
	for _, service := range m.Services() {
		from := core.DataPlace{Kind: core.DataCopy, Node: m.To, Taken: m.Failover.Taken}
		for _, v := range m.Volumes {
			if v.Service == service {
				from.Volumes = append(from.Volumes, v.Name)
			}
		}
		if len(from.Volumes) > 0 {
			say(service, from)
		}
	}
}

func (u commands) cancelFailover(c *cli.Context, api *client.Client, service string) error {
	if c.Bool("plan") || c.IsSet("to") {
		return ui.Usage("-cancel cannot be combined with -plan or -to")
	}
	move, err := api.VolumeMove(c.Context, service)
	if core.IsNotFound(err) || err == nil && move.Failover == nil {
		return core.Errorf(core.CodeNotFound, "service %q has no failover in progress", service)
	}
	if err != nil {
		return err
	}
	a, err := api.CancelVolumeMove(c.Context, connect.Write(c), service)
	if err != nil {
		return err
	}
	return follow.Applied(u.UI, c, api, a, "the failover is cancelled; the volumes stay on node "+move.From, nil)
}

// needsPowerOff reports whether only the operator can know that the old instances have ended.
func needsPowerOff(m *core.VolumeMove) bool { return !m.Failover.Fenced && !m.Failover.Silent.IsZero() }

func (u commands) sayFailover(m *core.VolumeMove) {
	u.Say("a failover of %s loses %s\n", describeMove(m), m.LossText())
	if needsPowerOff(m) {
		u.Say("%s node %s must be off. If it is only cut off, two instances will accept writes\n", u.Style.Warn("!"), m.From)
	}
}

// failoverText describes a failover in its current state.
func failoverText(m *core.VolumeMove) string {
	switch {
	case m.State == core.VolumeMoved:
		return fmt.Sprintf("failed over from %s to %s %s; lost: %s", m.From, m.To, table.Ago(m.Ended), m.LossText())
	case m.State == core.VolumeFailed:
		return fmt.Sprintf("a failover was withdrawn %s: %s", table.Ago(m.Ended), table.Clean(m.Failure))
	case m.Awaits != "":
		return "the failover needs an operator: " + table.Clean(m.Awaits)
	}
	return "the failover waits until no instance can write on " + m.From
}

// copyAge returns a text such as "4s old". It rounds up, because the age is a promise.
func copyAge(c *core.VolumeReplicaView) string {
	if c.Age == 0 {
		return ""
	}
	return (c.Age.Std().Truncate(time.Second) + time.Second).String() + " old"
}

// copyText describes a copy: "on n2   current   4s old   by rsync".
func (u commands) copyText(c *core.VolumeReplicaView) string {
	text := string(c.State)
	if c.State != core.ReplicaCurrent {
		text = u.Style.Bad(text)
	}
	if c.Age > 0 {
		text += "   " + copyAge(c) + "   by " + c.Method
	}
	if c.Trouble != "" {
		text += "   " + table.Clean(c.Trouble)
	}
	return "on " + c.Node + "   " + text
}

// copiesCell lists the copies of a volume for a table.
func copiesCell(v *core.VolumeView) string {
	var all []string
	for i := range v.Copies {
		c := &v.Copies[i]
		text := cmp.Or(copyAge(c), "age unknown")
		if c.State != core.ReplicaCurrent {
			text = string(c.State)
		}
		all = append(all, c.Node+" ("+text+")")
	}
	return table.List(all)
}

// sayCopies prints the settings for the copies of a volume, and each copy.
func (u commands) sayCopies(v *core.VolumeView) {
	r := v.Replication
	if r == nil {
		return
	}
	u.Say("\ncopies %d, every %s, max_loss %s, failover %s\n", r.Copies, r.CopyEvery, r.MaxLoss, r.Failover)
	for i := range v.Copies {
		u.Say("copy %s\n", u.copyText(&v.Copies[i]))
		u.sayVerified(&v.Copies[i])
	}
	u.sayDiffered(v.Volume.Differed)
}
