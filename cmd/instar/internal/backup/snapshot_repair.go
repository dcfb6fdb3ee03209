package backup

import (
	"io"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/secretkeys"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func acceptDamageFlag(condition string) cli.Flag {
	return &cli.BoolFlag{Name: "accept-damage", Usage: condition + "accept damaged records as holes of the audit log"}
}

func (u commands) snapshotRepairCommand() *cli.Command {
	return &cli.Command{
		Name: "repair", Usage: "check the store of a node now, and repair damaged records", ArgsUsage: "[FILE]",
		Description: "Examples:\n  instar snapshot repair\n  instar snapshot repair before-the-move.instar\n\n" +
			"The node that gets the command takes the records from other nodes, and from the local snapshot FILE or else " +
			"from its backups.\nNothing else changes, and no service stops.",
		Flags:  []cli.Flag{acceptDamageFlag("if no repair is possible: "), secretkeys.Flag()},
		Action: connect.Action(u.snapshotRepair),
	}
}

func (u commands) snapshotRepair(c *cli.Context, api *client.Client) (err error) {
	var result core.StoreRepair
	send := func(file io.Reader) (err error) {
		defer u.Waiting("checking the store")()
		result, err = api.RepairStore(c.Context, file, c.Bool("accept-damage"))
		return err
	}
	switch c.NArg() {
	case 0:
		err = send(nil)
	case 1:
		err = secretkeys.NewSnapshot(u.UI, c, c.Args().First()).Read(send)
	default:
		return ui.Usage("one file at a time")
	}
	if err != nil {
		return err
	}

	if left := result.Left; left.Text != "" {
		hint := "give it an older snapshot file: instar snapshot repair FILE. "
		if left.Severe {
			hint += "If none has these records, restart instard there: it names the way that loses least"
		} else {
			hint += "To go on without these records: instar snapshot repair -accept-damage"
		}
		return ui.Failed("the store of node %s is still damaged: %s", result.Node, table.Clean(left.Text)).
			WithHint("%s", hint)
	}

	return u.Show(c, result, func() error {
		switch {
		case result.Left.Holes != "":
			u.Say("%s the audit log of node %s has a hole at %s; the rest of its store is intact\n",
				u.Style.Warn("!"), result.Node, table.Clean(result.Left.Holes))
		case result.Found != result.Left:
			u.SayDone("the store of node %s is repaired\n", result.Node)
		default:
			u.SayDone("the store of node %s is intact\n", result.Node)
		}
		return nil
	})
}

// printDamage shows what the store in a snapshot file lacks.
func (u commands) printDamage(d core.StoreDamage) {
	if d.Text != "" {
		u.Say("  %s its store is damaged: %s\n", u.Style.Warn("!"), table.Clean(d.Text))
	}
	if d.Holes != "" {
		u.Say("  %s its audit log has a hole at %s\n", u.Style.Warn("!"), table.Clean(d.Holes))
	}
}
