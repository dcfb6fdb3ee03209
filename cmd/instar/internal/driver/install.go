package driver

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/declaration"
	"github.com/instarhq/instar/cmd/instar/internal/driver/installed"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/daemon/nodeconfig"
	"github.com/instarhq/instar/sdk/kit/setting"
)

func (u commands) driverInstallCommand() *cli.Command {
	return &cli.Command{
		Name: "install", Usage: "install a driver binary on this machine", ArgsUsage: "PATH|URL",
		Description: "Checks the digest, if one is given. Starts the binary once to read its name and version. " +
			"Copies it into the driver\n" +
			"directory, and adds its SHA-256 to the lock file: instard starts only drivers that are listed there. A " +
			"running instard\n" +
			"finds the driver within seconds. Run this command as root, or as the user of instard.\n\n" +
			"Example:\n  instar driver install ./instar-compute-example\n" +
			"  instar driver install https://example.com/instar-compute-example_1.2.0_linux_amd64 -sha256 9f86d081…\n" +
			"  instar driver install ./instar-compute-example -upgrade",
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "sha256", Usage: "the `DIGEST` that the binary must have; required for http URLs"},
			&cli.BoolFlag{
				Name: "upgrade", Usage: "replace another version of the same driver; a running instard switches to it",
			},
			&cli.BoolFlag{Name: "force", Usage: "upgrade also if the new version refuses a target or a service"},
		}, machineFlags()...),
		Action: u.driverInstall,
	}
}

func (u commands) driverInstall(c *cli.Context) error {
	from, err := ui.OneArgument(c, "binary or URL")
	if err != nil {
		return err
	}
	m, err := localNode(c)
	if err != nil {
		return err
	}

	request := installed.Request{
		Source: from, SHA256: c.String("sha256"), Upgrade: c.Bool("upgrade"), Force: c.Bool("force"),
	}
	if request.Upgrade && !request.Force {
		request.Workloads, err = readWorkloads(c.Context, m)
		if err != nil {
			u.SayErr("warning: it is not checked whether this version accepts the services: %s\n", table.Clean(err.Error()))
		}
	}

	out, err := m.Install(c.Context, request)
	if err != nil {
		return err
	}
	in, _ := m.Recorded() // without it, the advice is to add a target
	return u.Show(c, out, func() error { return u.printInstallation(&out, len(in.TargetsOf(out.Kind, out.Name)) > 0) })
}

// readWorkloads returns the drivers' configurations in the desired and the serving revisions of all services.
func readWorkloads(ctx context.Context, m installed.Machine) (all []installed.Block, err error) {
	api, err := client.Open(client.Options{Address: m.Address})
	if err != nil {
		return nil, err
	}
	defer api.Close()
	services, err := connect.All(ctx, api.Services, client.List{})
	if err != nil {
		return nil, err
	}

	for _, v := range services {
		name := v.Service.Name
		for _, number := range slices.Compact([]int{v.Service.Active, v.Service.Revision}) {
			if number == 0 || v.Service.Deleting {
				continue
			}
			revision, err := api.Revision(ctx, name, number)
			if err != nil {
				return all, err
			}

			c := revision.Spec.Compute
			all = append(all, installed.Block{Kind: core.DriverCompute, Driver: c.Driver, Name: name, Config: c.Config})
			for _, r := range revision.Spec.Routes {
				all = append(all, installed.Block{Kind: core.DriverTraffic, Driver: r.Driver, Name: name, Config: r.Config})
			}
		}
	}
	return all, nil
}

func (u commands) printInstallation(out *installed.Outcome, hasTarget bool) error {
	outcome := "installed"
	switch {
	case out.Already:
		outcome = "already installed:"
	case out.Replaced != "":
		outcome = "replaced " + table.Clean(out.Replaced) + " by"
	}
	u.Say("%s %s driver %s, version %s, protocol %d\n",
		outcome, out.Kind, u.Style.Bold(out.Name), table.Clean(out.Version), out.Protocol)
	u.Say("  %s\n  %s   %s\n", out.Path, out.Digest, table.Size(out.Size))
	if !out.Searched {
		u.Say("instard does not search this directory; %s\n",
			setting.Hint("plugin_dirs = "+setting.Value([]string{filepath.Dir(out.Path)})))
	}
	if out.Already || out.Replaced != "" || hasTarget {
		return nil
	}
	_, err := fmt.Fprintf(u.Out, "To use it, %s\n  %s {}      # attributes: instar driver docs %s\n",
		setting.Advice, setting.Target(out.Kind, out.Name, ""), out.Name)
	return err
}

func (u commands) driverListInstalled(c *cli.Context) error {
	if err := ui.NoArgument(c); err != nil {
		return err
	}
	m, err := localNode(c)
	if err != nil {
		return err
	}
	in, err := use(c.Context, m)
	if err != nil {
		return err
	}
	drivers, err := m.List(in)
	if err != nil {
		return err
	}
	return u.Show(c, drivers, func() error {
		t := table.New("DRIVER", "KIND", "VERSION", "PROTOCOL", "SHA-256", "FILE", "TARGETS", "INSTANCES", "PATH")
		for i := range drivers {
			d := &drivers[i]
			t.Row(d.Name, string(d.Kind), orDash(d.Version), table.Number(d.Protocol), orDash(d.SHA256[:min(12, len(d.SHA256))]),
				u.fileState(d.State), strings.Join(d.Targets, " "), usedBy(d), table.Clean(d.Path))
		}
		if err := t.Write(u.Out, u.Style); err != nil {
			return err
		}
		if !in.Asked {
			u.Say("instard does not answer at %s; the targets are from its last start\n", m.Address)
		}
		return nil
	})
}

func (u commands) fileState(s installed.State) string {
	if s == installed.Matches {
		return u.Style.Good(string(s))
	}
	return u.Style.Bad(string(s))
}

func usedBy(d *installed.Driver) string {
	if !d.Asked {
		return "?"
	}
	return table.Number(len(d.Instances))
}

func orDash(text string) string {
	if text == "" {
		return "–"
	}
	return table.Clean(text)
}

func (u commands) driverRemoveCommand() *cli.Command {
	return &cli.Command{
		Name: "remove", Aliases: []string{"rm"}, Usage: "remove a driver that was installed with instar driver install",
		ArgsUsage: "NAME",
		Description: "Removes the binary and its entry in the lock file. Refuses while a target or an instance of " +
			"this node uses the driver.\n" +
			"If instard does not answer, the targets of its last start count.\n\n" +
			"Example:\n  instar driver remove example\n  instar driver remove instar-compute-example -force",
		Flags: append([]cli.Flag{
			&cli.BoolFlag{
				Name: "force", Usage: "remove it also while it is in use: running processes continue, but cannot be restarted",
			},
		}, machineFlags()...),
		Action: u.driverRemove,
	}
}

func (u commands) driverRemove(c *cli.Context) error {
	name, err := ui.OneArgument(c, "driver")
	if err != nil {
		return err
	}
	m, err := localNode(c)
	if err != nil {
		return err
	}
	in, err := use(c.Context, m)
	if err != nil && !c.Bool("force") {
		return err
	}
	i, err := m.Remove(name, in, c.Bool("force"))
	if err != nil {
		return err
	}
	return u.Show(c, i, func() error {
		_, err := fmt.Fprintf(u.Out, "removed %s driver %s, version %s: %s\n", i.Kind, i.Name, table.Clean(i.Version), i.Path)
		return err
	})
}

// defaultConfig is where packages put instard's configuration.
const defaultConfig = "/etc/instar/instard.hcl"

// machineFlags tell where the instard of this machine keeps its data.
func machineFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{
			Name: "config", Usage: "instard's configuration `FILE`, or a directory of *.hcl files (default: " +
				defaultConfig + ", if there is no -data-dir)",
		},
		&cli.StringFlag{Name: "data-dir", Usage: "instard's data directory `DIR`"},
		&cli.StringFlag{
			Name: "dir",
			Usage: "the driver directory `DIR` (default: the first of the configuration's plugin_dirs, or plugins in " +
				"the data directory)",
		},
	}
}

// localNode finds the node of this machine by the flags, or else by the default configuration.
func localNode(c *cli.Context) (installed.Machine, error) {
	m := installed.Machine{DataDir: c.String("data-dir"), Dir: c.String("dir")}
	path := c.String("config")
	if path == "" && m.DataDir == "" {
		if _, err := os.Stat(defaultConfig); err != nil {
			return m, ui.Usage("the data directory of instard is unknown").
				WithHint("give the same -config FILE or -data-dir DIR as to instard")
		}
		path = defaultConfig
	}
	if path != "" {
		config, err := nodeconfig.Load(path)
		if err != nil {
			return m, err
		}
		m.Plugins, m.Address, m.Pins = config.PluginDirs, config.Socket, config.Pins
		m.Targets = []installed.Block{}
		for _, t := range config.Targets {
			values, err := t.Decode(nil, false)
			if err != nil {
				return m, err
			}
			m.Targets = append(m.Targets, installed.Block{Kind: t.Kind, Driver: t.Driver, Name: t.Name, Config: values})
		}
		if m.DataDir == "" {
			m.DataDir = config.DataDir
		}
	}
	if m.DataDir == "" {
		return m, ui.Usage("%s has no data_dir", path).WithHint("give the same -data-dir DIR as to instard")
	}
	var err error
	m.DataDir, err = filepath.Abs(m.DataDir)
	if err != nil {
		return m, err
	}
	if m.Address == "" {
		m.Address = filepath.Join(m.DataDir, "instar.sock")
	}
	m.Address = "unix://" + m.Address
	if address := ui.GlobalFlag(c, "address"); address != "" {
		m.Address = address
	}
	return m, nil
}

// use asks the daemon of this machine which of its drivers are in use. If it does not answer, the targets of its last
// start are returned.
func use(ctx context.Context, m installed.Machine) (installed.Use, error) {
	u, err := m.Recorded()
	if err != nil {
		return u, err
	}
	api, err := client.Open(client.Options{Address: m.Address})
	if err != nil {
		return u, err
	}
	defer api.Close()
	health, err := api.Health(ctx)
	if errors.Is(err, client.ErrUnreachable) {
		return u, nil
	}
	if err != nil {
		return u, err
	}
	if health.Waiting != "" {
		return u, nil // it has not joined a cluster yet, and has no state
	}
	if u.Node != "" && health.Node != u.Node {
		return u, core.Errorf(core.CodeInvalid, "%s is node %s, but the data directory %s belongs to node %s",
			m.Address, health.Node, m.DataDir, u.Node)
	}
	drivers, err := declaration.FetchDrivers(ctx, api)
	if err != nil {
		return u, err
	}
	instances, err := connect.All(ctx, api.Instances, client.List{})
	if err != nil {
		return u, err
	}
	var own []core.Instance
	for i := range instances {
		own = append(own, instances[i].Instance)
	}
	return u.Of(health.Node, drivers, own), nil
}
