package deploy

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) volumeAcceptLossCommand() *cli.Command {
	return &cli.Command{
		Name: "accept-loss", Usage: "accept that automatic failovers have lost writes", ArgsUsage: "SERVICE",
		Description: "Ends the problem writes_lost. It deletes nothing: the former node keeps those writes in a volume " +
			"snapshot.\n\nExample:\n  instar volume accept-loss db -reason \"the orders were entered again\"",
		Flags:  []cli.Flag{ui.YesFlag(), ui.ReasonFlag()},
		Action: connect.OneArgument("service", u.volumeAcceptLoss),
	}
}

func (u commands) volumeAcceptLoss(c *cli.Context, api *client.Client, service string) error {
	if owner, _, isVolume := strings.Cut(service, "/"); isVolume {
		return ui.Usage("all volumes of a service fail over together").WithHint("instar volume accept-loss %s", owner)
	}
	volumes, err := connect.All(c.Context, api.Volumes, client.List{})
	if err != nil {
		return err
	}

	var failovers []string
	for _, v := range slices.DeleteFunc(volumes, func(v core.VolumeView) bool { return v.Volume.Service != service }) {
		for _, loss := range v.Volume.Losses() {
			failovers = append(failovers, loss.Move)
			if !ui.ForPrograms(c) {
				u.Say("the failover of %s from %s to %s has lost %s\n", v.Volume.ID(), loss.From, loss.To, loss.Text())
			}
		}
	}
	if len(failovers) == 0 {
		return core.Errorf(core.CodeNotFound, "service %q has no loss to accept", service).
			WithHint("`instar status` lists the losses")
	}

	if err := u.Confirm(c, "Accept the loss?"); err != nil {
		return err
	}
	a, err := api.AcceptVolumeLoss(c.Context, connect.Write(c), service, failovers)
	if err != nil {
		return err
	}
	return follow.Applied(u.UI, c, api, a, "the loss of "+service+" is accepted; no data was deleted", nil)
}
