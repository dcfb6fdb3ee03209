package deploy

import (
	"cmp"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/deploy/modules"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
)

func (u commands) moduleCommand() *cli.Command {
	return &cli.Command{
		Name: "module", Usage: "get the modules that come with instar",
		Subcommands: []*cli.Command{{
			Name: "get", Usage: "write a module into a folder, or update it", ArgsUsage: "NAME [DIR]",
			Description: "The modules are postgres and pool. DIR is modules/NAME by default; commit it with your " +
				"declarations. A folder with changes of your own, or with a newer version, is refused. Needs no daemon, and " +
				"changes no service.\n\nExample:\n  instar module get postgres",
			Action: u.getModule,
		}},
	}
}

// writtenModule is the result of `module get`.
type writtenModule struct {
	Name      string `json:"name"`
	Directory string `json:"directory"`
	Version   int    `json:"version"`
	Previous  int    `json:"previous,omitempty"`
}

func (u commands) getModule(c *cli.Context) error {
	if c.NArg() < 1 || c.NArg() > 2 {
		return ui.Usage("expected the name of a module, and at most one folder").WithHint("instar module get postgres")
	}
	module, err := modules.Find(c.Args().First())
	if err != nil {
		return err
	}

	dir := cmp.Or(c.Args().Get(1), filepath.Join("modules", module.Name))
	previous, err := module.Write(dir)
	if err != nil {
		return err
	}

	return u.Show(c, writtenModule{module.Name, dir, module.Version, previous}, func() error {
		u.Say("%s has version %d of the module %s\n", dir, module.Version, module.Name)
		if previous != 0 && previous != module.Version {
			u.Say("It had version %d. To see what the update releases, run: instar plan .\n", previous)
		}
		return nil
	})
}
