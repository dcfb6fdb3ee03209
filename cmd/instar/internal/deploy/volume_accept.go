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

func (u commands) volumeAcceptCommand() *cli.Command {
	return &cli.Command{
		Name: "accept", Usage: "go on with volumes that are older than their copy", ArgsUsage: "SERVICE",
		Description: "Ends the problem volume_reverted, if you have reverted the machine on purpose. It deletes nothing: " +
			"the newer copy becomes a volume snapshot. To go on with the newer data instead, use `instar volume failover`." +
			"\n\nExample:\n  instar volume accept db -reason \"back to the state before the migration\"",
		Flags:  []cli.Flag{ui.YesFlag(), ui.ReasonFlag()},
		Action: connect.OneArgument("service", u.volumeAccept),
	}
}

func (u commands) volumeAccept(c *cli.Context, api *client.Client, service string) error {
	if owner, _, isVolume := strings.Cut(service, "/"); isVolume {
		return ui.Usage("all volumes of a service are held together").WithHint("instar volume accept %s", owner)
	}
	volumes, err := connect.All(c.Context, api.Volumes, client.List{})
	if err != nil {
		return err
	}

	i := slices.IndexFunc(volumes, func(v core.VolumeView) bool {
		return v.Volume.Service == service && v.Volume.Reverted != nil
	})
	if i < 0 {
		return core.Errorf(core.CodeNotFound, "service %q has no volume that is older than its copy", service).
			WithHint("`instar status` lists the services that are held")
	}
	vol := &volumes[i].Volume

	if !ui.ForPrograms(c) {
		u.Say("the volumes of %s on %s are older than %s, which will be set aside\n", service, vol.Node, vol.Reverted.Text())
	}
	if err := u.Confirm(c, "Go on with the older data?"); err != nil {
		return err
	}

	a, err := api.AcceptVolumes(c.Context, connect.Write(c), service, vol.Reverted.Found)
	if err != nil {
		return err
	}
	return follow.Applied(u.UI, c, api, a, service+" may start with the data on "+vol.Node+"; no data was deleted", nil)
}
