package driver

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/declaration"
	"github.com/instarhq/instar/cmd/instar/internal/driver/installed"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
)

func (u commands) driverCommand() *cli.Command {
	return &cli.Command{
		Name: "driver", Usage: "drivers: list, show, docs, new, verify, install, remove", Subcommands: []*cli.Command{
			u.driverListCommand(),
			{
				Name: "show", Usage: "show a driver with its targets", ArgsUsage: "NAME",
				Description: "Example:\n  instar driver show process", Action: u.driverShow,
			},
			{
				Name: "docs", Usage: "show the attributes of a driver", ArgsUsage: "NAME",
				Description: "Without a daemon, or before the driver is configured, it asks the binary on this machine.\n\n" +
					"Example:\n  instar driver docs process",
				Action: u.driverDocs,
			},
			u.driverNewCommand(), u.driverVerifyCommand(), u.driverInstallCommand(), u.driverRemoveCommand(),
			driverFitsCommand(),
		},
	}
}

func (u commands) driverListCommand() *cli.Command {
	return &cli.Command{
		Name: "list", Aliases: []string{"ls"},
		Usage: "list the drivers of all nodes, or with -installed those of this machine",
		Description: "With -installed, it reads the lock file and the driver directories of this machine, with or " +
			"without a daemon. It shows\n" +
			"whether each binary is still the accepted one, and what uses it.\n\n" +
			"Example:\n  instar driver list\n  instar driver list -installed -o json",
		Flags: append([]cli.Flag{&cli.BoolFlag{Name: "installed", Usage: "list the driver binaries of this machine"}},
			machineFlags()...),
		Action: u.driverList,
	}
}

func (u commands) driverList(c *cli.Context) error {
	if c.Bool("installed") {
		return u.driverListInstalled(c)
	}
	api, err := connect.Client(c)
	if err != nil {
		return err
	}
	drivers, err := declaration.FetchDrivers(c.Context, api)
	if err != nil {
		return err
	}
	return u.Show(c, []core.DriverView(drivers), func() error {
		t := table.New("DRIVER", "KIND", "VERSION", "NODE", "SCOPE", "TARGETS", "SHA-256")
		for i := range drivers {
			d := &drivers[i].Driver
			var targets []string
			for _, nt := range drivers[i].Targets {
				name := nt.Target.Name
				switch why := table.Clean(nt.Target.Reason); {
				case !nt.Target.Healthy:
					name = u.Style.Bad(name + " (" + why + ")")
				case why != "":
					name = u.Style.Warn(name + " (" + why + ")")
				}
				targets = append(targets, name)
			}
			t.Row(d.Name, string(d.Kind), d.Version, d.Node, string(d.Scope), strings.Join(targets, " "),
				d.SHA256[:min(12, len(d.SHA256))])
		}
		return t.Write(u.Out, u.Style)
	})
}

// named returns the descriptions of all drivers with the given name: one for each node and kind.
func (u commands) named(ctx context.Context, c *cli.Context) (declaration.Drivers, error) {
	name, err := ui.OneArgument(c, "driver")
	if err != nil {
		return nil, err
	}
	api, err := connect.Client(c)
	if err != nil {
		return nil, err
	}
	all, err := declaration.FetchDrivers(ctx, api)
	if err != nil {
		return nil, err
	}
	var out declaration.Drivers
	for _, d := range all {
		if d.Driver.Name == name {
			out = append(out, d)
		}
	}
	if len(out) == 0 {
		return nil, core.Errorf(core.CodeNotFound, "no node has a driver %q", name).
			WithHint("`instar driver list` shows the drivers, and `instar status` why the driver of a target does not run")
	}
	return out, nil
}

func (u commands) driverShow(c *cli.Context) error {
	drivers, err := u.named(c.Context, c)
	if err != nil {
		return err
	}
	return u.Show(c, []core.DriverView(drivers), func() error {
		for i := range drivers {
			d := &drivers[i].Driver
			u.Say("%s   %s driver, version %s, protocol %d, scope %s\n",
				u.Style.Bold(d.Name), d.Kind, d.Version, d.Protocol, d.Scope)
			u.Say("  node %s   %s\n  sha256 %s\n  capabilities: %s\n",
				d.Node, table.Clean(d.Path), d.SHA256, table.List(d.Capabilities))
			for _, nt := range drivers[i].Targets {
				u.Say("  target %q   %s   %s\n", nt.Target.Name, u.Health(nt.Target), ui.Capacity(nt.Target.Capacity))
			}
		}
		return nil
	})
}

func (u commands) driverDocs(c *cli.Context) error {
	drivers, err := u.named(c.Context, c)
	if err != nil {
		bundled := u.bundled(c, err)
		if len(bundled) == 0 {
			return err
		}
		drivers = bundled
	}
	shown := map[core.DriverKind]bool{} // all nodes have the same, unless their versions differ
	return u.Show(c, []core.DriverView(drivers), func() error {
		for i := range drivers {
			if d := &drivers[i].Driver; !shown[d.Kind] {
				shown[d.Kind] = true
				u.printDriverDocs(d)
			}
		}
		return nil
	})
}

// bundled asks the driver binaries of this machine, for when the cluster has no description: there is no daemon yet, or
// no target of the driver is configured. why is the error of the cluster.
func (u commands) bundled(c *cli.Context, why error) declaration.Drivers {
	drivers, err := installed.Bundled(c.Context, c.Args().First())
	if err != nil || len(drivers) == 0 {
		return nil // the caller reports why
	}
	var out declaration.Drivers
	for i := range drivers {
		u.SayErr("%s %v; the following comes from %s\n", u.Style.Faint("note:"), why, drivers[i].Path)
		out = append(out, core.DriverView{Driver: drivers[i]})
	}
	return out
}

func (u commands) printDriverDocs(d *core.Driver) {
	u.Say("%s   %s driver, version %s\n\n%s\n", u.Style.Bold(d.Name), d.Kind, d.Version, wrap(table.Clean(d.Doc), 90))
	workload := map[core.DriverKind]string{
		core.DriverCompute: fmt.Sprintf("compute %q { … } in a service", d.Name),
		core.DriverTraffic: "config { … } in a route",
	}
	u.printSchema(fmt.Sprintf("%s %q \"NAME\" { … } in the configuration of instard", d.Kind, d.Name), d.Target)
	if where := workload[d.Kind]; where != "" {
		u.printSchema(where, d.Workload)
	}
	if d.Guide == "" {
		return
	}
	u.Say("\n")
	for line := range strings.Lines(d.Guide) { // the guide has its own line breaks, and commands to copy
		u.Say("%s\n", table.Clean(strings.TrimRight(line, "\n")))
	}
}

func (u commands) printSchema(where string, attributes []core.Attribute) {
	u.Say("\n%s\n", u.Style.Bold(where))
	if len(attributes) == 0 {
		u.Say("  takes no attributes\n")
	}
	for _, a := range attributes {
		facts := []string{typeText(a.Type)}
		if a.Required {
			facts = append(facts, "required")
		}
		if a.Sensitive {
			facts = append(facts, "sensitive")
		}
		if text := string(a.Default); text != "" && text != "null" {
			facts = append(facts, "default "+text)
		}
		u.Say("  %s   %s\n      %s\n",
			a.Name, u.Style.Faint(strings.Join(facts, ", ")), strings.ReplaceAll(wrap(table.Clean(a.Doc), 84), "\n", "\n      "))
	}
}

// typeText turns cty's JSON notation into HCL's: ["list","string"] is list(string).
func typeText(raw json.RawMessage) string {
	var name string
	if json.Unmarshal(raw, &name) == nil {
		return name
	}
	var parts []json.RawMessage
	if json.Unmarshal(raw, &parts) != nil || len(parts) < 2 {
		return string(raw)
	}
	_ = json.Unmarshal(parts[0], &name) // an unknown notation is shown as it is, below
	var attributes map[string]json.RawMessage
	if json.Unmarshal(parts[1], &attributes) == nil {
		return name
	}
	return name + "(" + typeText(parts[1]) + ")"
}

// wrap breaks text into lines of at most width columns.
func wrap(text string, width int) string {
	var out strings.Builder
	column := 0
	for _, word := range strings.Fields(text) {
		if n := table.Width(word); column > 0 && column+1+n > width {
			out.WriteString("\n")
			column = 0
		} else if column > 0 {
			out.WriteString(" ")
			column++
		}
		out.WriteString(word)
		column += table.Width(word)
	}
	return out.String()
}
