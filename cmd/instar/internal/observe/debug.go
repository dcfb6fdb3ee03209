package observe

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
)

func (u commands) debugCommand() *cli.Command {
	return &cli.Command{
		Name: "debug", Usage: "write diagnostics of a node to a file, without secrets",
		Description: "Examples:\n  instar debug\n  instar debug -o n2.tar.gz -address unix:///run/instar/instar.sock\n\n" +
			"The file contains versions, configuration, state, metrics, the latest log lines of instard and its " +
			"drivers, goroutines, a\n" +
			"heap profile, and recent audit records. Tokens, keys, environment variables and sensitive driver " +
			"settings are masked.\n" +
			"Output of instances is not included. -o names the file; - is standard output. Requires the role admin.",
		Action: u.debug,
	}
}

func (u commands) debug(c *cli.Context) (err error) {
	if err := ui.NoArgument(c); err != nil {
		return err
	}
	name := ui.GlobalFlag(c, "o")
	switch name {
	case "table": // the default of other commands
		name = "instar-debug-" + time.Now().UTC().Format("20060102T150405Z") + ".tar.gz"
	case "json", "yaml":
		return ui.Usage("the output is a gzipped tar archive, not %s", name).WithHint("name the file: -o FILE.tar.gz")
	}
	api, err := connect.Client(c)
	if err != nil {
		return err
	}
	if name == "-" {
		return api.Debug(c.Context, &u.Result)
	}
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("diagnostics: %w", err)
	}
	if err := errors.Join(api.Debug(c.Context, file), file.Close()); err != nil {
		return errors.Join(err, os.Remove(name)) // the archive is incomplete
	}
	info, err := os.Stat(name)
	if err != nil {
		return fmt.Errorf("diagnostics: %w", err)
	}
	u.SayDone("wrote %s, %s\n  known secrets are masked; check the contents before you share it\n",
		name, table.Size(info.Size()))
	return nil
}
