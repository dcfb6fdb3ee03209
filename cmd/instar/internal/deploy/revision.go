package deploy

import (
	"fmt"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) revisionCommand() *cli.Command {
	return &cli.Command{Name: "revision", Usage: "revisions: list, show", Subcommands: []*cli.Command{
		{
			Name: "list", Usage: "list the revisions of a service, as service history does", ArgsUsage: "SERVICE",
			Description: "Example:\n  instar revision list shop", Action: connect.OneArgument("service", u.serviceHistory),
		},
		{
			Name: "show", Usage: "show a revision, by default the newest", ArgsUsage: "SERVICE [NUMBER]",
			Description: "Example:\n  instar revision show shop 2 -o json", Action: connect.Action(u.revisionShow),
		},
	}}
}

func (u commands) revisionShow(c *cli.Context, api *client.Client) error {
	n, err := strconv.Atoi(c.Args().Get(1))
	if c.NArg() == 1 {
		service, err := api.Service(c.Context, c.Args().First(), 0)
		if err != nil {
			return err
		}
		n = service.Service.Revisions
	} else if c.NArg() != 2 || err != nil || n < 1 {
		return ui.Usage("expected a service and a revision number").WithHint("instar revision show shop 2")
	}
	r, err := api.Revision(c.Context, c.Args().First(), n)
	if err != nil {
		return err
	}
	return u.Show(c, r, func() error {
		u.Say("%s revision %d\n  digest    %s\n  created   %s\n  artifact  %s\n            %s\n  compute   %s\n",
			u.Style.Bold(r.Service), r.Number,
			r.Digest, r.Created.Local().Format("2006-01-02 15:04:05"), table.Clean(r.Spec.Artifact.Source),
			r.Spec.Artifact.Digest, r.Spec.Compute.Driver)
		if r.Built != nil {
			u.Say("  built     from %s\n", table.Clean(r.Built.Text()))
		}
		for _, base := range r.Built.BaseImages() {
			u.Say("  base      %s %s\n", table.Clean(base.Name), base.Digest)
		}
		u.Say("\n")
		return u.PrintYAML(r.Spec)
	})
}

func (u commands) serviceDiff(c *cli.Context, api *client.Client) error {
	if c.NArg() < 1 || c.NArg() > 3 {
		return ui.Usage("expected a service and at most two revision numbers").WithHint("instar service diff shop 1 3")
	}
	var numbers [2]int
	for i := 1; i < c.NArg(); i++ {
		n, err := strconv.Atoi(c.Args().Get(i))
		if err != nil || n < 1 {
			return ui.Usage("%q is not a revision number", c.Args().Get(i))
		}
		numbers[i-1] = n
	}
	d, err := api.Diff(c.Context, connect.Services(c.Context, api, c.Args().First())[0], numbers[0], numbers[1])
	if err != nil {
		return err
	}
	return u.Show(c, d, func() error {
		u.Say("%s   %s\n", u.Style.Bold(fmt.Sprintf("service %q", d.Service)), ui.Transition(d.From, d.To))
		u.PrintDiff(d.Changes)
		if len(d.Changes) == 0 {
			u.Say("  no difference\n")
		}
		return nil
	})
}
