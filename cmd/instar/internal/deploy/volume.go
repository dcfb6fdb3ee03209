package deploy

import (
	"fmt"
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

func (u commands) volumeCommand() *cli.Command {
	return &cli.Command{
		Name: "volume", Usage: "volumes of services: list, show, snapshot, restore, move, failover, verify, rename, remove",
		Subcommands: []*cli.Command{
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list volumes with their node and instances",
				Description: "A volume stays when its service is deleted.\n\nExample:\n  instar volume list",
				Action:      connect.NoArgument(u.volumeList),
			},
			{
				Name: "show", Usage: "show a volume", ArgsUsage: "SERVICE/VOLUME",
				Description: "Example:\n  instar volume show redis/data", Action: oneVolume(u.volumeShow),
			},
			{
				Name: "remove", Aliases: []string{"rm"}, Usage: "delete a volume with its data", ArgsUsage: "SERVICE/VOLUME",
				Description: "Refuses while an instance uses the volume. A directory that the declaration names with " +
					"source is not deleted.\n\n" +
					"Example:\n  instar volume remove redis/data",
				Flags:  []cli.Flag{ui.YesFlag(), ui.ReasonFlag()},
				Action: oneVolume(u.volumeRemove),
			},
			{
				Name: "rename", Usage: "give the data of a volume to another name or another service",
				ArgsUsage: "SERVICE/VOLUME SERVICE/VOLUME",
				Description: "Refuses while an instance uses the volume. Apply the declaration with the new name afterwards.\n\n" +
					"Example:\n  instar service scale db 0 -wait\n  instar volume rename db/data postgres/data\n" +
					"  instar apply postgres.hcl",
				Flags:  []cli.Flag{ui.YesFlag(), ui.ReasonFlag()},
				Action: connect.Action(u.volumeRename),
			},
			u.volumeSnapshotCommand(), u.volumeRestoreCommand(), u.volumeMoveCommand(), u.volumeFailoverCommand(),
			u.volumeAcceptCommand(), u.volumeAcceptLossCommand(),
			u.volumeVerifyCommand(),
		},
	}
}

func (u commands) volumeList(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.Volumes, client.List{})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error {
		if len(items) == 0 {
			u.Say("no volumes; a volume block in a declaration adds one\n")
			return nil
		}
		return u.volumeTable(items)
	})
}

func (u commands) volumeTable(items []core.VolumeView) error {
	t := table.New("VOLUME", "NODE", "DIRECTORY", "USED BY", "SINCE", "COPIES")
	for i := range items {
		v := &items[i]
		node := v.Volume.Node
		if v.Trouble != "" {
			node = u.Style.Bad(node)
		}
		directory := v.Volume.Source
		if directory == "" {
			directory = "managed by instar"
		}
		t.Row(v.Volume.ID(), node, directory, table.List(v.Instances), table.Ago(v.Volume.Created), copiesCell(v))
	}
	if err := t.Write(u.Out, u.Style); err != nil {
		return err
	}
	for i := range items {
		if items[i].Trouble != "" {
			u.Say("%s %s: %s\n", u.Style.Warn("!"), items[i].Volume.ID(), table.Clean(items[i].Trouble))
		}
		if others := items[i].SharedWith; len(others) > 0 {
			u.Say("%s: shared with %s\n", items[i].Volume.ID(), english.And(others))
		}
		if move := items[i].Move; move != nil && (move.IsActive() || len(items) == 1) {
			u.Say("%s: %s\n", items[i].Volume.ID(), moveText(move))
		}
	}
	return nil
}

// oneVolume makes the action of a command that takes the id of a volume, SERVICE/VOLUME.
func oneVolume(do func(c *cli.Context, api *client.Client, service, name string) error) cli.ActionFunc {
	return connect.OneArgument("volume", func(c *cli.Context, api *client.Client, id string) error {
		service, name, err := parseVolumeID(id)
		if err != nil {
			return err
		}
		return do(c, api, service, name)
	})
}

func parseVolumeID(id string) (service, name string, err error) {
	service, name, ok := strings.Cut(id, "/")
	if !ok || service == "" || name == "" {
		return "", "", ui.Usage("%q is not the id of a volume", id).
			WithHint("an id is SERVICE/VOLUME, for example redis/data; `instar volume list` shows them")
	}
	return service, name, nil
}

func (u commands) volumeRename(c *cli.Context, api *client.Client) error {
	if c.NArg() != 2 {
		return ui.Usage("expected two arguments (the old and the new id of the volume), got %d", c.NArg()).
			WithHint("instar volume rename db/data postgres/data")
	}
	from, to := c.Args().First(), c.Args().Get(1)
	service, name, err := parseVolumeID(from)
	if err != nil {
		return err
	}
	a, err := api.RenameVolume(c.Context, connect.Write(c), service, name, to)
	if err != nil {
		return err
	}
	return follow.Applied(u.UI, c, api, a,
		fmt.Sprintf("volume %s is %s now; apply the declaration with that name", from, to), nil)
}

func (u commands) volumeShow(c *cli.Context, api *client.Client, service, name string) error {
	v, err := api.Volume(c.Context, service, name)
	if err != nil {
		return err
	}
	return u.Show(c, v, func() error {
		if err := u.volumeTable([]core.VolumeView{v}); err != nil {
			return err
		}
		if v.Directory != "" {
			u.Say("directory on %s: %s\n", v.Volume.Node, table.Clean(v.Directory))
		}
		u.saySnapshots(&v)
		u.sayCopies(&v)
		return nil
	})
}

func (u commands) volumeRemove(c *cli.Context, api *client.Client, service, name string) error {
	report := follow.NewDataReport(u.UI, c, api)
	data, _ := report.Read(service)
	places := data.Of(name).Places
	for _, p := range places {
		isLast := places[0].Trouble != "" || p.Command != "" // the first place is the volume
		if p.Kind == core.DataCopy && isLast {
			report.Warn("this also gives up what may be its last data, in %s", p.Offer())
		}
	}

	if err := u.Confirm(c, fmt.Sprintf("Delete the volume %s/%s with its data?", service, name)); err != nil {
		return err
	}
	a, err := api.RemoveVolume(c.Context, connect.Write(c), service, name)
	if err != nil {
		return err
	}
	return follow.Applied(u.UI, c, api, a,
		fmt.Sprintf("volume %s/%s is removed; the node deletes its data", service, name), nil)
}
