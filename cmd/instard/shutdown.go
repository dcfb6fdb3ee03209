package main

import (
	"fmt"
	"os"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/core/daemon/nodeconfig"
	"github.com/instarhq/instar/core/node/shutdown"
)

func shutdownCommand() *cli.Command {
	return &cli.Command{
		Name: "shutdown", Usage: "move or stop the instances of this node, because its machine shuts down",
		UsageText: "instard shutdown -config /etc/instar/instard.hcl",
		Description: "instar-shutdown.service runs this at a reboot or poweroff. Other nodes take over what they " +
			"can. The other instances\n" +
			"stop, callers before the services that they call. instard need not run. Its next start takes instances again.",
		Flags: []cli.Flag{
			configFlag(), dataDirFlag(),
			&cli.DurationFlag{Name: "timeout", Value: shutdown.DefaultTimeout, Usage: "end after `DURATION` at the latest"},
		},
		Action: shutDown,
	}
}

func shutDown(c *cli.Context) error {
	if c.Duration("timeout") <= 0 {
		return usagef("expected a -timeout above 0s")
	}
	logger, err := newLogger("warn", false, os.Stderr)
	if err != nil {
		return err
	}
	dir, err := dataDirOf(c)
	if err != nil {
		// The daemon may run with the file as it was before an edit, and its databases still need their stop.
		dir = nodeconfig.FindDataDir(c.String("config"))
		if dir == "" {
			return err
		}
		logger.Warn("the configuration has errors, so instard will not start again; `instard validate` shows them")
	}
	command := shutdown.Command{
		DataDir: dir, Timeout: c.Duration("timeout"), Logger: logger,
		Progress: func(step string) { fmt.Fprintln(c.App.Writer, step) },
	}
	return command.Run(c.Context)
}
