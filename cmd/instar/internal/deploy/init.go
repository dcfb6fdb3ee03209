package deploy

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/declaration"
	"github.com/instarhq/instar/cmd/instar/internal/deploy/project"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/compose"
	"github.com/instarhq/instar/core/platform/compose/localdisk"
)

func (u commands) initCommand() *cli.Command {
	return &cli.Command{
		Name: "init", Usage: "write a first declaration for the program in a folder", ArgsUsage: "[FOLDER|BINARY]",
		Description: "Recognises binaries, package.json, manage.py, app.py, main.py, server.py and Dockerfile. Needs " +
			"no daemon, and never overwrites a file. A folder that is deployed also gets an .instarignore.\n\n" +
			"Example:\n  instar init\n  instar init ./build/shop -file shop.hcl -listen :8080",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "file", Usage: "write the declaration to `FILE` (default: instar.hcl in the folder)"},
			&cli.StringFlag{Name: "name", Usage: "the `NAME` of the service (default: that of the folder or binary)"},
			&cli.StringFlag{Name: "listen", Usage: "the `ADDRESS` on which users reach the service", Value: "127.0.0.1:8080"},
			&cli.StringFlag{Name: "driver", Usage: "the `DRIVER`, process or docker, if the folder has programs for both"},
		},
		Action: u.init,
	}
}

func (u commands) init(c *cli.Context) error {
	path := "."
	if c.Args().Present() {
		var err error
		path, err = ui.OneArgument(c, "folder or binary")
		if err != nil {
			return err
		}
	}
	programs, err := project.Detect(path)
	composeFiles := compose.Find(localdisk.Disk{}, path)
	if err != nil && composeFiles != nil {
		return ui.Failed("%s is a file of Docker Compose, which needs no declaration", composeFiles[0]).
			WithHint("instar apply %s; or, to convert it: instar import compose %s -out deploy", composeFiles[0], path)
	}
	if err != nil {
		return err
	}
	if driver := c.String("driver"); driver != "" {
		programs = slices.DeleteFunc(programs, func(p project.Program) bool { return p.Driver != driver })
		if len(programs) == 0 {
			return ui.Usage("%s has no program for the driver %q", path, driver).
				WithHint("-driver process or -driver docker; without the flag, instar init chooses")
		}
	}
	o := project.Options{Name: cmp.Or(c.String("name"), project.NameOf(path)), Listen: c.String("listen")}
	o.File = c.String("file")
	if err := core.CheckName("service", o.Name); err != nil {
		return err
	}
	if o.File == "" {
		o.File = filepath.Join(path, declaration.DefaultFile)
		if info, err := os.Stat(path); err == nil && !info.IsDir() {
			o.File = filepath.Join(filepath.Dir(path), declaration.DefaultFile)
		}
	}
	if err := project.Write(programs[0], o); err != nil {
		return err
	}
	ignoreFile, isNew, err := project.WriteIgnore(programs[0], o)
	if err != nil {
		return errors.Join(err, os.Remove(o.File)) // alone, the declaration would deploy every file
	}
	result := map[string]any{"file": o.File, "service": o.Name, "program": programs[0]}
	return u.Show(c, result, func() error {
		u.printInit(o, programs, ignoreFile, isNew)
		if composeFiles != nil {
			u.Say("or, for all services of %s:  instar import compose %s -out deploy\n", composeFiles[0], path)
		}
		return nil
	})
}

func (u commands) printInit(o project.Options, programs []project.Program, ignoreFile string, isNew bool) {
	u.SayDone("%s declares service %s: %s\n", o.File, o.Name, programs[0].What)
	for _, other := range programs[1:] {
		u.Say("  not used: %s\n", other.What)
	}
	if isNew {
		u.SayDone("%s leaves out .git and .env: declare variables in env, and passwords as secrets\n", ignoreFile)
	} else if ignoreFile != "" {
		u.Say("%s %s is unchanged: check that it lists .git, .env and the declaration\n", u.Style.Warn("!"), ignoreFile)
	}
	u.Say("next:  instar apply %s\n", o.File)
}
