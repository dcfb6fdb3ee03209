package security

import (
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) driftCommand() *cli.Command {
	return &cli.Command{
		Name: "drift", Usage: "list instances and routes that have changed outside instar",
		Description: "Causes are a changed file or package of the host, a manual change of a container, or a driver " +
			"that has lost its state.\n" +
			"instar replaces such instances; they serve until the new ones do. It repairs changed routes in place, " +
			"and lists them for a day.\n\n" +
			"Example:\n  instar drift",
		Flags:  []cli.Flag{&cli.StringFlag{Name: "service", Usage: "only of this `SERVICE`"}},
		Action: connect.NoArgument(u.drift),
	}
}

func (u commands) drift(c *cli.Context, api *client.Client) error {
	p, err := api.Drift(c.Context, c.String("service"))
	if err != nil {
		return err
	}
	return u.Show(c, p.Items, func() error {
		if len(p.Items) == 0 {
			u.Say("no drift: instances and routes are as instar made them\n")
			return nil
		}
		t := table.New("SERVICE", "CAUSE", "SINCE", "WHAT", "NODES", "NEXT")
		for i := range p.Items {
			d := &p.Items[i]
			t.Row(d.Service, u.Style.Warn(table.Clean(d.Message)), table.Ago(d.Since), driftedParts(d),
				table.List(nodesOf(d)), d.Next)
		}
		return t.Write(u.Out, u.Style)
	})
}

// driftedParts is "3 instances", or "route web".
func driftedParts(d *core.DriftView) string {
	var names []string
	for i := range d.Routes {
		if name := d.Routes[i].Route; !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) > 0 {
		return "route " + table.List(names)
	}
	return english.Count(len(d.Instances), "instance")
}

// nodesOf lists the nodes with drift.
func nodesOf(d *core.DriftView) []string {
	var out []string
	for i := range d.Instances {
		out = append(out, d.Instances[i].Node)
	}
	for i := range d.Routes {
		out = append(out, d.Routes[i].Node)
	}
	slices.Sort(out)
	return slices.Compact(out)
}
